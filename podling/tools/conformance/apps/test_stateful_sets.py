"""StatefulSets: pods with stable names, created and replaced one at a time."""

import contextlib
from collections.abc import Callable

import pytest

from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.workloads import (
    IMAGE,
    OTHER_IMAGE,
    check_scale,
    check_status,
    container,
    history,
    holds,
    pod,
    pods,
    ready_pods,
    settled,
    workload,
)

Kubectl = Callable[..., str]

ALL = ["web-0", "web-1", "web-2"]
PROBE = {"exec": {"command": ["test", "-f", "healthy"]}, "periodSeconds": 1, "failureThreshold": 1}
HEALTHY = container("touch healthy; sleep 3600", readinessProbe=PROBE)
"""A container that is ready until a test deletes its file `healthy`."""


def stateful_sets(namespace: str) -> str:
    return f"/apis/apps/v1/namespaces/{namespace}/statefulsets"


def create(kube: Client, namespace: str, replicas: int, **spec: object) -> str:
    """Create the StatefulSet `web`, wait until its pods are ready, and return its path."""
    body = workload(
        "web", pod(HEALTHY), labels={"app": namespace}, replicas=replicas, serviceName="web", **spec
    )
    kube.create(stateful_sets(namespace), body)
    settled(kube, f"{stateful_sets(namespace)}/web", replicas=replicas, readyReplicas=replicas)
    return f"{stateful_sets(namespace)}/web"


def hurt(kubectl: Kubectl, *names: str) -> None:
    for name in names:
        kubectl("exec", name, "--", "rm", "healthy")


def heal(kubectl: Kubectl, *names: str) -> None:
    for name in names:
        kubectl("exec", name, "--", "touch", "healthy")


def set_image(kube: Client, path: str, image: str) -> str:
    """Change the image in a StatefulSet's template and return the name of the new revision."""
    changed = {"containers": [{"name": "main", "image": image}]}
    kube.patch(path, {"spec": {"template": {"spec": changed}}}, "strategic")
    return settled(kube, path)["status"]["updateRevision"]


def order(kube: Client, namespace: str, since: Json, kind: str, count: int = 3) -> list[str]:
    """Return the names of the first `count` pods ADDED or DELETED (`kind`) after the list
    `since`.
    """
    names: list[str] = []

    def follow(event: Json) -> bool:
        if event["type"] == kind:
            names.append(event["object"]["metadata"]["name"])
        return len(names) == count

    history(kube, f"/api/v1/namespaces/{namespace}/pods", since, follow)
    return names


def revisions(found: list[Json]) -> list[tuple[str, str]]:
    """Return the revision name and the image of each pod."""
    return [
        (
            one["metadata"]["labels"]["controller-revision-hash"],
            one["spec"]["containers"][0]["image"],
        )
        for one in found
    ]


@pytest.mark.upstream(
    "[sig-apps] StatefulSet Basic StatefulSet functionality [StatefulSetBasic] Scaling should happen in predictable order and halt if any stateful pod is unhealthy [Conformance] [Slow]",
    needs="P",
)
def test_scales_in_order_while_healthy(kube: Client, kubectl: Kubectl, namespace: str) -> None:
    before = kube.get(f"/api/v1/namespaces/{namespace}/pods")
    path = create(kube, namespace, 1)
    hurt(kubectl, "web-0")
    settled(kube, path, readyReplicas=0)
    kube.patch(path, {"spec": {"replicas": 3}})
    settled(kube, path, replicas=1)
    holds(lambda: len(pods(kube, namespace)) == 1, "none is made after an unhealthy one")
    heal(kubectl, "web-0")
    settled(kube, path, readyReplicas=3)
    assert order(kube, namespace, before, "ADDED") == ALL

    hurt(kubectl, *ALL)
    settled(kube, path, readyReplicas=0)
    before = kube.get(f"/api/v1/namespaces/{namespace}/pods")
    kube.patch(path, {"spec": {"replicas": 0}})
    settled(kube, path, replicas=3)
    holds(lambda: len(pods(kube, namespace)) == 3, "none is deleted while all are unhealthy")
    heal(kubectl, "web-0", "web-1")
    with contextlib.suppress(AssertionError):  # the last may be gone by now
        heal(kubectl, "web-2")
    settled(kube, path, replicas=0)
    assert order(kube, namespace, before, "DELETED") == ALL[::-1]


@pytest.mark.upstream(
    "[sig-apps] StatefulSet Basic StatefulSet functionality [StatefulSetBasic] Burst scaling should run to completion even with unhealthy pods [Conformance] [Slow]",
    needs="P",
)
def test_parallel_scaling_waits_for_nobody(kube: Client, kubectl: Kubectl, namespace: str) -> None:
    path = create(kube, namespace, 1, podManagementPolicy="Parallel")
    hurt(kubectl, "web-0")
    settled(kube, path, readyReplicas=0)
    kube.patch(path, {"spec": {"replicas": 3}})
    settled(kube, path, replicas=3, readyReplicas=2)
    hurt(kubectl, "web-1", "web-2")
    settled(kube, path, readyReplicas=0)
    kube.patch(path, {"spec": {"replicas": 0}})
    settled(kube, path, replicas=0)
    eventually(lambda: not kube.get(f"/api/v1/namespaces/{namespace}/pods")["items"], "no pods")


@pytest.mark.upstream(
    "[sig-apps] StatefulSet Basic StatefulSet functionality [StatefulSetBasic] should perform rolling updates and roll backs of template modifications [Conformance]",
    needs="P",
)
def test_rolling_update_and_rollback(kube: Client, kubectl: Kubectl, namespace: str) -> None:
    """Updates and rollbacks go from the highest ordinal down, and only while all pods are
    healthy.
    """

    def roll_to(image: str) -> str:
        before = kube.get(f"/api/v1/namespaces/{namespace}/pods")
        old = revisions(before["items"])
        hurt(kubectl, "web-1")
        settled(kube, path, readyReplicas=2)
        revision = set_image(kube, path, image)
        holds(lambda: revisions(pods(kube, namespace)) == old, "none is updated beside a hurt one")
        heal(kubectl, "web-1")
        settled(kube, path, readyReplicas=3, currentRevision=revision)
        assert order(kube, namespace, before, "DELETED") == ALL[::-1]
        assert revisions(pods(kube, namespace)) == [(revision, image)] * 3
        return revision

    path = create(kube, namespace, 3)
    first = settled(kube, path)["status"]["currentRevision"]
    assert roll_to(OTHER_IMAGE) != first
    assert roll_to(IMAGE) == first


@pytest.mark.upstream(
    "[sig-apps] StatefulSet Basic StatefulSet functionality [StatefulSetBasic] should perform canary updates and phased rolling updates of template modifications [Conformance]",
    needs="P",
)
def test_partitioned_update(kube: Client, namespace: str) -> None:
    def strategy(partition: int) -> Json:
        return {"type": "RollingUpdate", "rollingUpdate": {"partition": partition}}

    path = create(kube, namespace, 3, updateStrategy=strategy(3))
    old = (settled(kube, path)["status"]["updateRevision"], IMAGE)
    new = (set_image(kube, path, OTHER_IMAGE), OTHER_IMAGE)
    assert new[0] != old[0]

    def check_updated_from(partition: int) -> None:
        wanted = [old] * partition + [new] * (3 - partition)
        eventually(
            lambda: revisions(ready_pods(kube, namespace, 3)) == wanted,
            f"new from {partition} on",
            within=90,
        )

    for partition in (3, 2, 1, 0):
        kube.patch(path, {"spec": {"updateStrategy": strategy(partition)}})
        settled(kube, path)
        check_updated_from(partition)
        if partition == 2:  # each comes back as it was
            for name in ("web-0", "web-2"):
                kube.delete(f"/api/v1/namespaces/{namespace}/pods/{name}")
            check_updated_from(partition)
    settled(kube, path, readyReplicas=3, currentRevision=new[0])


@pytest.mark.upstream(
    "[sig-apps] StatefulSet Basic StatefulSet functionality [StatefulSetBasic] Should recreate evicted statefulset [Conformance]",
    needs="S",
)
def test_rejected_pods_are_made_again(kube: Client, namespace: str) -> None:
    """The node rejects the pod for a host port conflict until the other pod is gone."""
    path = f"/api/v1/namespaces/{namespace}/pods"
    greedy = container(ports=[{"containerPort": 21017, "hostPort": 21017}])
    kube.create(path, {"metadata": {"name": "first"}, "spec": pod(greedy)})
    (first,) = ready_pods(kube, namespace, 1)
    before = kube.get(path)
    there = pod(greedy, nodeName=first["spec"]["nodeName"])
    kube.create(stateful_sets(namespace), workload("web", there, replicas=1, serviceName="web"))
    rejected = history(kube, path, before, lambda event: event["type"] == "DELETED")[-1]["object"]
    assert (rejected["metadata"]["name"], rejected["status"]["phase"]) == ("web-0", "Failed")
    kube.delete(f"{path}/first", {"gracePeriodSeconds": 0})
    settled(kube, f"{stateful_sets(namespace)}/web", readyReplicas=1)
    assert kube.get(f"{path}/web-0")["metadata"]["uid"] != rejected["metadata"]["uid"]


@pytest.mark.upstream(
    "[sig-apps] StatefulSet Basic StatefulSet functionality [StatefulSetBasic] should list, patch and delete a collection of StatefulSets [Conformance]",
    needs="S",
)
def test_list_patch_and_delete_collection(kube: Client, namespace: str) -> None:
    path, ours = create(kube, namespace, 1), {"labelSelector": f"app={namespace},step=patched"}
    # Upstream's patch has this misspelt field, too: the server may warn of it, not refuse it.
    changed = {
        "TerminationGracePeriodSeconds": 1,
        "containers": [container(name="added", image=OTHER_IMAGE)],
    }
    patch = {
        "metadata": {"labels": {"step": "patched"}},
        "spec": {"replicas": 2, "template": {"spec": changed}},
    }
    kube.patch(path, patch, "strategic")
    found = settled(kube, path, readyReplicas=2, updatedReplicas=2)
    assert [one["name"] for one in found["spec"]["template"]["spec"]["containers"]] == [
        "added",
        "main",
    ]
    everywhere = "/apis/apps/v1/statefulsets"
    assert kube.names(everywhere, **ours) == ["web"]
    kube.delete(stateful_sets(namespace), {"gracePeriodSeconds": 1}, **ours)
    assert kube.get(everywhere, **ours)["items"] == []


@pytest.mark.upstream(
    "[sig-apps] StatefulSet Basic StatefulSet functionality [StatefulSetBasic] should validate Statefulset Status endpoints [Conformance]",
    needs="S",
)
def test_status(kube: Client, namespace: str) -> None:
    create(kube, namespace, 1)
    check_status(kube, stateful_sets(namespace), "web")


@pytest.mark.upstream(
    "[sig-apps] StatefulSet Basic StatefulSet functionality [StatefulSetBasic] should have a working scale subresource [Conformance]",
    needs="S",
)
def test_scale(kube: Client, namespace: str) -> None:
    check_scale(kube, create(kube, namespace, 1))
