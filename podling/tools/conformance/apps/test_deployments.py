"""Deployments: which pods run during a rollout, and what remains after it."""

import pytest

from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.workloads import (
    IMAGE,
    NOWHERE,
    OTHER_IMAGE,
    check_scale,
    check_status,
    condition,
    container,
    controller,
    history,
    pod,
    replica_sets,
    settled,
    workload,
)

REVISION = "deployment.kubernetes.io/revision"
OTHER = pod(container(image=OTHER_IMAGE))


def deployments(namespace: str) -> str:
    return f"/apis/apps/v1/namespaces/{namespace}/deployments"


def complete(kube: Client, namespace: str, replicas: int, name: str = "web") -> Json:
    """Wait until a Deployment has exactly `replicas` pods, all updated and available."""
    counts = {"replicas": replicas, "updatedReplicas": replicas, "availableReplicas": replicas}
    return settled(kube, f"{deployments(namespace)}/{name}", **counts)


def sizes(kube: Client, namespace: str, name: str = "web") -> list[int]:
    """Return the desired replicas of each of a Deployment's ReplicaSets, oldest revision first."""
    found = kube.get(replica_sets(namespace))["items"]
    owned = [one for one in found if controller(one).get("name") == name]
    owned.sort(key=lambda one: int(one["metadata"].get("annotations", {}).get(REVISION, 0)))
    return [one["spec"]["replicas"] for one in owned]


def make_by_hand(kube: Client, namespace: str, **annotations: str) -> Json:
    """Create a ReplicaSet that a Deployment named `web` will adopt by its labels."""
    body = workload("by-hand", labels={"app": "web", "made": "by-hand"}, replicas=1)
    body["metadata"]["annotations"] = annotations
    kube.create(replica_sets(namespace), body)
    return settled(kube, f"{replica_sets(namespace)}/by-hand", availableReplicas=1)


@pytest.mark.upstream(
    "[sig-apps] Deployment deployment should delete old replica sets [Conformance]", needs="S"
)
def test_history_limit(kube: Client, namespace: str) -> None:
    make_by_hand(kube, namespace)
    path = f"/api/v1/namespaces/{namespace}/pods"
    before = kube.get(path)
    kube.create(deployments(namespace), workload("web", OTHER, replicas=1, revisionHistoryLimit=0))
    eventually(
        lambda: not kube.exists(f"{replica_sets(namespace)}/by-hand"),
        "the old ReplicaSet is gone",
        within=90,
    )
    assert sizes(kube, namespace) == [1]
    events = history(kube, path, before, lambda event: event["type"] == "DELETED")
    made = [
        event["object"]["spec"]["containers"][0]["image"]
        for event in events
        if event["type"] == "ADDED"
    ]
    assert made == [OTHER_IMAGE], "the old one made no more pods"


@pytest.mark.upstream(
    "[sig-apps] Deployment deployment should support proportional scaling [Conformance]", needs="S"
)
def test_proportional_scaling(kube: Client, namespace: str) -> None:
    """Scaling a Deployment in the middle of a rollout grows both ReplicaSets proportionally."""
    strategy = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 3, "maxUnavailable": 2}}
    kube.create(deployments(namespace), workload("web", replicas=10, strategy=strategy))
    complete(kube, namespace, 10)
    path = f"{deployments(namespace)}/web"
    kube.patch(path, {"spec": {"template": {"spec": NOWHERE}}})
    settled(kube, path, replicas=13, updatedReplicas=5, availableReplicas=8)
    assert sizes(kube, namespace) == [8, 5]
    kube.patch(path, {"spec": {"replicas": 30}})
    eventually(lambda: sizes(kube, namespace) == [20, 13], "20 old ones and 13 new ones")


@pytest.mark.upstream(
    "[sig-apps] Deployment should validate Deployment Status endpoints [Conformance]", needs="S"
)
def test_status(kube: Client, namespace: str) -> None:
    kube.create(deployments(namespace), workload("web", replicas=1))
    web = complete(kube, namespace, 1)
    assert condition(web, "Available")["status"] == "True"
    check_status(kube, deployments(namespace), "web")


@pytest.mark.upstream(
    "[sig-apps] Deployment should run the lifecycle of a Deployment [Conformance]", needs="S"
)
def test_lifecycle(kube: Client, namespace: str) -> None:
    path, ours = f"{deployments(namespace)}/web", {"labelSelector": f"run={namespace}"}
    made = kube.create(
        deployments(namespace), workload("web", labels={"run": namespace}, replicas=2)
    )
    complete(kube, namespace, 2)

    changed = {
        "terminationGracePeriodSeconds": 1,
        "containers": [{"name": "main", "image": OTHER_IMAGE}],
    }
    patch = {
        "metadata": {"labels": {"step": "patched"}},
        "spec": {"replicas": 1, "template": {"spec": changed}},
    }
    kube.patch(path, patch, "strategic")
    spec = complete(kube, namespace, 1)["spec"]["template"]["spec"]
    assert (spec["terminationGracePeriodSeconds"], len(spec["containers"])) == (1, 1)
    assert spec["containers"][0]["image"] == OTHER_IMAGE
    (listed,) = kube.get("/apis/apps/v1/deployments", **ours)["items"]
    assert listed["metadata"]["labels"]["step"] == "patched"

    updated = workload("web", labels={"run": namespace}, replicas=2)
    updated["metadata"]["labels"] = {"run": namespace, "step": "updated"}
    kube.update(path, updated)  # an unconditional update
    complete(kube, namespace, 2)

    status = {
        "metadata": {"labels": {"step": "status"}},
        "status": {"readyReplicas": 0, "availableReplicas": 0},
    }
    kube.patch(f"{path}/status", status, "strategic")
    found = kube.get(f"{path}/status")
    assert found["metadata"]["labels"]["step"] == "updated", "/status changes no labels"
    assert found["spec"]["template"]["spec"]["containers"][0]["image"] == IMAGE
    settled(kube, path, readyReplicas=2, updatedReplicas=2, unavailableReplicas=0)

    kube.delete(deployments(namespace), {"gracePeriodSeconds": 1}, **ours)
    history(kube, deployments(namespace), made, lambda event: event["type"] == "DELETED", **ours)


@pytest.mark.upstream(
    "[sig-apps] Deployment Deployment should have a working scale subresource [Conformance]",
    needs="S",
)
def test_scale(kube: Client, namespace: str) -> None:
    kube.create(deployments(namespace), workload("web", replicas=1))
    complete(kube, namespace, 1)
    check_scale(kube, f"{deployments(namespace)}/web")
    complete(kube, namespace, 4)


@pytest.mark.upstream(
    "[sig-apps] Deployment RollingUpdateDeployment should delete old pods and create new ones [Conformance]",
    needs="S",
)
def test_a_rolling_update_replaces_what_was_made_by_hand(kube: Client, namespace: str) -> None:
    """The Deployment adopts the existing ReplicaSet, and its new one gets the next revision."""
    make_by_hand(kube, namespace, **{REVISION: "3546343826724305832"})
    kube.create(deployments(namespace), workload("web", OTHER, replicas=1))
    web = complete(kube, namespace, 1)
    assert web["metadata"]["annotations"][REVISION] == "3546343826724305833"
    assert sizes(kube, namespace) == [0, 1]


@pytest.mark.upstream(
    "[sig-apps] Deployment RecreateDeployment should delete old pods and create new ones [Conformance]",
    needs="S",
)
def test_recreate_ends_the_old_pods_first(kube: Client, namespace: str) -> None:
    path = f"{deployments(namespace)}/web"
    kube.create(deployments(namespace), workload("web", replicas=1, strategy={"type": "Recreate"}))
    before = complete(kube, namespace, 1)
    changed = {"containers": [{"name": "main", "image": OTHER_IMAGE}]}
    kube.patch(path, {"spec": {"template": {"spec": changed}}}, "strategic")
    after = complete(kube, namespace, 1)["status"]
    events = history(
        kube, deployments(namespace), before, lambda event: event["object"]["status"] == after
    )
    for status in (event["object"]["status"] for event in events):
        assert status.get("updatedReplicas", 0) in (0, status.get("replicas", 0)), (
            "new pods run beside old ones"
        )


@pytest.mark.upstream(
    "[sig-apps] Deployment deployment should support rollover [Conformance]", needs="S"
)
def test_rollover(kube: Client, namespace: str) -> None:
    """If the template changes again during a rollout, only pods of the last template remain."""
    make_by_hand(kube, namespace)
    path = f"{deployments(namespace)}/web"
    strategy = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
    spec = {**OTHER, **NOWHERE}
    kube.create(deployments(namespace), workload("web", spec, replicas=1, strategy=strategy))
    settled(kube, path, replicas=2, updatedReplicas=1)
    assert sizes(kube, namespace) == [1, 1], "no old pod ends before a new one is available"
    changed = {"nodeSelector": None, "containers": [{"name": "main", "image": IMAGE}]}
    kube.patch(path, {"spec": {"template": {"spec": changed}}}, "strategic")
    complete(kube, namespace, 1)
    assert sorted(sizes(kube, namespace)) == [0, 0, 1]
