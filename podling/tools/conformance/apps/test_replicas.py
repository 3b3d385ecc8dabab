"""ReplicaSets and their predecessor, ReplicationControllers."""

import pytest

from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.workloads import (
    check_scale,
    check_status,
    condition,
    container,
    controller,
    controllers,
    history,
    pod,
    pods,
    ready_pods,
    replica_sets,
    replication_controller,
    settled,
    workload,
)

TELLS_ITS_NAME = container(
    'cd "$(mktemp -d)" && printf %s "$NAME" > index.html && exec python3 -m http.server --bind "$IP" 9376',
    ports=[{"containerPort": 9376}],
    env=[
        {"name": name, "valueFrom": {"fieldRef": {"fieldPath": field}}}
        for name, field in (("NAME", "metadata.name"), ("IP", "status.podIP"))
    ],
)


def check_each_tells_its_name(kube: Client, namespace: str, count: int) -> None:
    """Check that each pod responds with its own name through the API server's pod proxy."""
    for found in ready_pods(kube, namespace, count):
        name = found["metadata"]["name"]
        path = f"/api/v1/namespaces/{namespace}/pods/{name}/proxy/"

        def answer(path: str = path, name: str = name) -> bool:
            reply = kube.request("GET", path)
            assert reply.data.decode() == name, reply.data
            return True

        eventually(answer, f"{name} tells its name")


def check_adopts(kube: Client, namespace: str, collection: str, body: Json) -> Json:
    """Check that a new workload adopts an existing pod or replaces it, and return the workload's
    pod.
    """
    orphan = {"metadata": {"name": "orphan", "labels": {"app": "finder"}}, "spec": pod()}
    kube.create(f"/api/v1/namespaces/{namespace}/pods", orphan)
    ready_pods(kube, namespace, 1)
    uid = kube.create(collection, body)["metadata"]["uid"]

    def look() -> Json:
        found = pods(kube, namespace)
        assert [controller(pod).get("uid") for pod in found] == [uid], found
        return found[0]

    return eventually(look, "one pod, and it belongs to the workload")


def check_releases(kube: Client, namespace: str, found: Json) -> None:
    """Check that a pod whose label changes loses its owner and is replaced."""
    path = f"/api/v1/namespaces/{namespace}/pods/{found['metadata']['name']}"
    kube.patch(path, {"metadata": {"labels": {"app": "another"}}})
    eventually(lambda: not controller(kube.get(path)), "the pod is released")
    ready_pods(kube, namespace, 1, labelSelector="app=finder")


@pytest.mark.upstream(
    "[sig-apps] ReplicaSet should adopt matching pods on creation and release no longer matching pods [Conformance]",
    needs="S",
)
def test_adopts_and_releases(kube: Client, namespace: str) -> None:
    found = check_adopts(kube, namespace, replica_sets(namespace), workload("finder", replicas=1))
    check_releases(kube, namespace, found)


@pytest.mark.upstream(
    "[sig-apps] ReplicaSet should list and delete a collection of ReplicaSets [Conformance]",
    needs="S",
)
def test_list_and_delete_collection(kube: Client, namespace: str) -> None:
    ours = {"labelSelector": f"app={namespace}"}
    kube.create(replica_sets(namespace), workload("web", labels={"app": namespace}, replicas=3))
    settled(kube, f"{replica_sets(namespace)}/web", readyReplicas=3)
    everywhere = "/apis/apps/v1/replicasets"
    assert kube.names(everywhere, **ours) == ["web"]
    kube.delete(replica_sets(namespace), {"gracePeriodSeconds": 1}, **ours)
    assert kube.get(everywhere, **ours)["items"] == []


@pytest.mark.upstream(
    "[sig-apps] ReplicaSet should validate Replicaset Status endpoints [Conformance]", needs="S"
)
def test_status(kube: Client, namespace: str) -> None:
    kube.create(replica_sets(namespace), workload("web", replicas=1))
    settled(kube, f"{replica_sets(namespace)}/web", readyReplicas=1)
    check_status(kube, replica_sets(namespace), "web")


@pytest.mark.upstream(
    "[sig-apps] ReplicationController should serve a basic image on each replica with a public image [Conformance]",
    needs="N",
)
def test_controller_each_replica_answers(kube: Client, namespace: str) -> None:
    kube.create(controllers(namespace), replication_controller("web", 2, pod(TELLS_ITS_NAME)))
    check_each_tells_its_name(kube, namespace, 2)


@pytest.mark.upstream(
    "[sig-apps] ReplicationController should adopt matching pods on creation [Conformance]",
    needs="S",
)
def test_controller_adopts(kube: Client, namespace: str) -> None:
    check_adopts(kube, namespace, controllers(namespace), replication_controller("finder", 1))


@pytest.mark.upstream(
    "[sig-apps] ReplicationController should get and update a ReplicationController scale [Conformance]",
    needs="S",
)
def test_controller_scale(kube: Client, namespace: str) -> None:
    path = f"{controllers(namespace)}/web"
    kube.create(controllers(namespace), replication_controller("web", 1))
    settled(kube, path, replicas=1)
    check_scale(kube, path)
    settled(kube, path, replicas=4)


@pytest.mark.upstream(
    "[sig-apps] ReplicationController should surface a failure condition on a common issue like exceeded quota [Conformance]",
    needs="C",
)
def test_controller_tells_of_exceeded_quota(kube: Client, namespace: str) -> None:
    quotas = f"/api/v1/namespaces/{namespace}/resourcequotas"
    kube.create(quotas, {"metadata": {"name": "two"}, "spec": {"hard": {"pods": "2"}}})
    eventually(
        lambda: kube.get(f"{quotas}/two")["status"]["hard"]["pods"] == "2", "the quota is counted"
    )
    path = f"{controllers(namespace)}/web"
    kube.create(controllers(namespace), replication_controller("web", 3))
    eventually(
        lambda: condition(kube.get(path), "ReplicaFailure").get("status") == "True",
        "ReplicaFailure",
    )
    kube.patch(path, {"spec": {"replicas": 2}})
    eventually(
        lambda: not condition(settled(kube, path), "ReplicaFailure"), "no more ReplicaFailure"
    )


@pytest.mark.upstream(
    "[sig-apps] ReplicationController should test the lifecycle of a ReplicationController [Conformance]",
    needs="S",
)
def test_controller_lifecycle(kube: Client, namespace: str) -> None:
    path, ours = f"{controllers(namespace)}/web", {"labelSelector": f"run={namespace}"}
    body = replication_controller("web", 1)
    body["metadata"]["labels"] = {"run": namespace}
    made = kube.create(controllers(namespace), body)
    settled(kube, path, replicas=1, readyReplicas=1)
    patched = kube.patch(path, {"metadata": {"labels": {"step": "patched"}}}, "strategic")
    assert patched["metadata"]["labels"]["step"] == "patched"

    none = {"status": {"readyReplicas": 0, "availableReplicas": 0}}
    assert not kube.patch(f"{path}/status", none, "strategic")["status"].get("readyReplicas")
    assert kube.get(f"{path}/status")["status"]["replicas"] == 1
    kube.patch(f"{path}/scale", {"spec": {"replicas": 2}}, "strategic")
    settled(kube, path, replicas=2, readyReplicas=2)
    one = {"readyReplicas": 1, "availableReplicas": 1}
    kube.update_on_conflict(path, lambda found: found["status"].update(one), sub="/status")

    (listed,) = kube.get("/api/v1/replicationcontrollers", **ours)["items"]
    assert listed["metadata"]["labels"] == {"run": namespace, "step": "patched"}
    kube.delete(controllers(namespace), **ours)
    seen = history(
        kube, controllers(namespace), made, lambda event: event["type"] == "DELETED", **ours
    )
    assert {event["type"] for event in seen[:-1]} == {"MODIFIED"}


@pytest.mark.upstream(
    "[sig-apps] ReplicaSet Replicaset should have a working scale subresource [Conformance]",
    needs="S",
)
def test_scale(kube: Client, namespace: str) -> None:
    path = f"{replica_sets(namespace)}/web"
    kube.create(replica_sets(namespace), workload("web", replicas=1))
    settled(kube, path, replicas=1)
    check_scale(kube, path)
    settled(kube, path, replicas=4)


@pytest.mark.upstream("[sig-apps] ReplicaSet Replace and Patch tests [Conformance]", needs="S")
def test_replace_and_patch(kube: Client, namespace: str) -> None:
    path = f"{replica_sets(namespace)}/web"
    kube.create(replica_sets(namespace), workload("web", replicas=1))
    settled(kube, path, readyReplicas=1)
    kube.patch(f"{path}/scale", {"spec": {"replicas": 2}})
    settled(kube, path, readyReplicas=2)
    spec = {"replicas": 3, "template": {"spec": {"terminationGracePeriodSeconds": 1}}}
    change = {"metadata": {"labels": {"step": "patched"}}, "spec": spec}
    patched = kube.patch(path, change, "strategic")
    assert patched["metadata"]["labels"]["step"] == "patched"
    assert patched["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] == 1
    settled(kube, path, readyReplicas=3)


@pytest.mark.upstream(
    "[sig-apps] ReplicaSet should serve a basic image on each replica with a public image [Conformance]",
    needs="N",
)
def test_each_replica_answers(kube: Client, namespace: str) -> None:
    kube.create(replica_sets(namespace), workload("web", pod(TELLS_ITS_NAME), replicas=2))
    check_each_tells_its_name(kube, namespace, 2)


@pytest.mark.upstream(
    "[sig-apps] ReplicationController should release no longer matching pods [Conformance]",
    needs="S",
)
def test_controller_releases(kube: Client, namespace: str) -> None:
    kube.create(controllers(namespace), replication_controller("finder", 1))
    check_releases(kube, namespace, *ready_pods(kube, namespace, 1))
