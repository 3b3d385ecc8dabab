"""DaemonSets, which run a pod on every selected node, and their ControllerRevisions."""

from collections.abc import Iterable

import pytest

from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.workloads import (
    IMAGE,
    OTHER_IMAGE,
    check_status,
    container,
    controller,
    history,
    is_ready,
    pod,
    pods,
    settled,
    workload,
)

HASH = "controller-revision-hash"


def apps(namespace: str, resource: str = "daemonsets") -> str:
    return f"/apis/apps/v1/namespaces/{namespace}/{resource}"


def every_node(kube: Client) -> list[str]:
    """Return the nodes on which a DaemonSet without its own tolerations runs.

    DaemonSets tolerate all the taints that Kubernetes itself sets.
    """
    return [
        node["metadata"]["name"]
        for node in kube.get("/api/v1/nodes")["items"]
        if all(
            taint["key"].startswith("node.kubernetes.io/")
            for taint in node["spec"].get("taints") or []
        )
    ]


def covers(kube: Client, namespace: str, nodes: Iterable[str]) -> None:
    """Wait until the DaemonSet `agent` has, and reports, one ready pod on each of `nodes` and no
    others.
    """
    nodes = sorted(nodes)

    def look() -> bool:
        found = pods(kube, namespace)
        assert sorted(pod["spec"].get("nodeName", "") for pod in found) == nodes, found
        return all(is_ready(pod) for pod in found)

    count = len(nodes)
    counts = {
        "desiredNumberScheduled": count,
        "currentNumberScheduled": count,
        "numberReady": count,
    }
    settled(kube, f"{apps(namespace)}/agent", **counts)
    eventually(look, f"one ready pod on each of {nodes}", within=90)


def images(kube: Client, namespace: str) -> dict[str, str]:
    """Return the image of each pod, by pod UID."""
    return {
        found["metadata"]["uid"]: found["spec"]["containers"][0]["image"]
        for found in pods(kube, namespace)
    }


@pytest.mark.upstream(
    "[sig-apps] Daemon set should run and stop simple daemon [Conformance] [Serial]", needs="S"
)
def test_every_node(kube: Client, namespace: str) -> None:
    kube.create(apps(namespace), workload("agent"))
    covers(kube, namespace, every_node(kube))
    lost = pods(kube, namespace)[0]["metadata"]
    kube.delete(f"/api/v1/namespaces/{namespace}/pods/{lost['name']}")
    covers(kube, namespace, every_node(kube))
    assert lost["uid"] not in images(kube, namespace)


@pytest.mark.upstream(
    "[sig-apps] Daemon set should run and stop complex daemon [Conformance] [Serial]", needs="S"
)
def test_nodes_with_a_label(kube: Client, namespace: str) -> None:
    color, node = f"{namespace}/color", every_node(kube)[0]

    def paint(value: str | None) -> None:
        kube.patch(f"/api/v1/nodes/{node}", {"metadata": {"labels": {color: value}}})

    kube.create(apps(namespace), workload("agent", pod(nodeSelector={color: "blue"})))
    try:
        covers(kube, namespace, [])
        paint("blue")
        covers(kube, namespace, [node])
        paint("green")
        covers(kube, namespace, [])
        green = {
            "template": {"spec": {"nodeSelector": {color: "green"}}},
            "updateStrategy": {"type": "RollingUpdate"},
        }
        kube.patch(f"{apps(namespace)}/agent", {"spec": green}, "strategic")
        covers(kube, namespace, [node])
    finally:
        paint(None)


@pytest.mark.upstream(
    "[sig-apps] Daemon set should retry creating failed daemon pods [Conformance] [Serial]",
    needs="S",
)
def test_failed_pods_are_replaced(kube: Client, namespace: str) -> None:
    kube.create(apps(namespace), workload("agent"))
    covers(kube, namespace, every_node(kube))
    failed = pods(kube, namespace)[0]["metadata"]
    path = f"/api/v1/namespaces/{namespace}/pods/{failed['name']}"
    kube.update_on_conflict(
        path, lambda found: found["status"].update(phase="Failed"), sub="/status"
    )
    eventually(lambda: failed["uid"] not in images(kube, namespace), "the failed pod is deleted")
    covers(kube, namespace, every_node(kube))


@pytest.mark.upstream(
    "[sig-apps] Daemon set should update pod when spec was updated and update strategy is RollingUpdate [Conformance] [Serial]",
    needs="S",
)
def test_rolling_update(kube: Client, namespace: str) -> None:
    nodes, path = every_node(kube), f"/api/v1/namespaces/{namespace}/pods"

    def check_latest(revision: int) -> None:
        """Check that `revision` ControllerRevisions exist and that all pods use the latest."""
        kept = kube.get(apps(namespace, "controllerrevisions"))["items"]
        assert sorted(one["revision"] for one in kept) == list(range(1, revision + 1))
        latest = max(kept, key=lambda one: one["revision"])["metadata"]["labels"][HASH]
        assert {found["metadata"]["labels"][HASH] for found in pods(kube, namespace)} == {latest}

    kube.create(apps(namespace), workload("agent", updateStrategy={"type": "RollingUpdate"}))
    covers(kube, namespace, nodes)
    check_latest(1)
    before = kube.get(path)
    ready = {found["metadata"]["uid"]: IMAGE for found in before["items"]}
    changed = {"containers": [{"name": "main", "image": OTHER_IMAGE}]}
    kube.patch(f"{apps(namespace)}/agent", {"spec": {"template": {"spec": changed}}}, "strategic")

    def follow(event: Json) -> bool:
        """Return whether all pods are replaced. Check that at most one node lacks a pod
        meanwhile.
        """
        seen = event["object"]
        ready.pop(seen["metadata"]["uid"], None)
        if event["type"] != "DELETED" and is_ready(seen):
            ready[seen["metadata"]["uid"]] = seen["spec"]["containers"][0]["image"]
        assert len(ready) >= len(nodes) - 1, ready
        return list(ready.values()) == [OTHER_IMAGE] * len(nodes)

    history(kube, path, before, follow)
    covers(kube, namespace, nodes)
    check_latest(2)


@pytest.mark.upstream(
    "[sig-apps] Daemon set should rollback without unnecessary restarts [Conformance] [Serial]",
    needs="S",
)
def test_rollback_keeps_old_pods(kube: Client, namespace: str) -> None:
    path = f"{apps(namespace)}/agent"
    good = kube.create(apps(namespace), workload("agent"))["spec"]["template"]
    covers(kube, namespace, every_node(kube))
    broken = {
        "template": {
            "metadata": good["metadata"],
            "spec": pod(container("exit 1", image=OTHER_IMAGE)),
        }
    }
    kube.update_on_conflict(path, lambda found: found["spec"].update(broken))
    eventually(lambda: OTHER_IMAGE in images(kube, namespace).values(), "a broken pod", within=90)
    untouched = {uid for uid, image in images(kube, namespace).items() if image == IMAGE}
    assert untouched, "the rollout stops at the first broken pod"
    kube.update_on_conflict(path, lambda found: found["spec"].update(template=good))
    eventually(
        lambda: OTHER_IMAGE not in images(kube, namespace).values(), "no broken pod", within=90
    )
    covers(kube, namespace, every_node(kube))
    assert untouched <= images(kube, namespace).keys()


@pytest.mark.upstream(
    "[sig-apps] Daemon set should list and delete a collection of DaemonSets [Conformance] [Serial]",
    needs="S",
)
def test_list_and_delete_collection(kube: Client, namespace: str) -> None:
    ours = {"labelSelector": f"app={namespace}"}
    kube.create(apps(namespace), workload("agent", labels={"app": namespace}))
    covers(kube, namespace, every_node(kube))
    everywhere = "/apis/apps/v1/daemonsets"
    assert kube.names(everywhere, **ours) == ["agent"]
    kube.delete(apps(namespace), {"gracePeriodSeconds": 1}, **ours)
    assert kube.get(everywhere, **ours)["items"] == []


@pytest.mark.upstream(
    "[sig-apps] Daemon set should verify changes to a daemon set status [Conformance] [Serial]",
    needs="S",
)
def test_status(kube: Client, namespace: str) -> None:
    kube.create(apps(namespace), workload("agent"))
    covers(kube, namespace, every_node(kube))
    check_status(kube, apps(namespace), "agent")


@pytest.mark.upstream(
    "[sig-apps] ControllerRevision should manage the lifecycle of a ControllerRevision [Conformance] [Serial]",
    needs="S",
)
def test_controller_revisions(kube: Client, namespace: str) -> None:
    path, ours = apps(namespace, "controllerrevisions"), {"labelSelector": f"app={namespace}"}

    def kept(count: int) -> list[Json]:
        eventually(lambda: len(kube.get(path, **ours)["items"]) == count, f"{count} revisions")
        return kube.get(path, **ours)["items"]

    agent = kube.create(apps(namespace), workload("agent", labels={"app": namespace}))
    covers(kube, namespace, every_node(kube))
    (first,) = kube.get("/apis/apps/v1/controllerrevisions", **ours)["items"]
    made = first["metadata"]
    assert controller(first)["uid"] == agent["metadata"]["uid"]
    patched = kube.patch(
        f"{path}/{made['name']}", {"metadata": {"labels": {"step": "patched"}}}, "strategic"
    )
    assert patched["metadata"]["labels"]["step"] == "patched"

    labels = {"app": namespace, HASH: "second"}
    second = {"name": "agent-second", "labels": labels, "ownerReferences": made["ownerReferences"]}
    kube.create(
        path, {"metadata": second, "data": first["data"], "revision": first["revision"] + 1}
    )
    kept(2)
    kube.delete(f"{path}/{made['name']}")  # the second holds the same template, so no other is made
    assert [one["metadata"]["name"] for one in kept(1)] == ["agent-second"]
    updated = kube.update_on_conflict(
        f"{path}/agent-second", lambda found: found["metadata"]["labels"].update(step="updated")
    )
    assert updated["metadata"]["labels"]["step"] == "updated"

    changed = {"spec": {"template": {"spec": {"terminationGracePeriodSeconds": 1}}}}
    kube.patch(f"{apps(namespace)}/agent", changed, "strategic")
    kept(2)
    kube.delete(path, labelSelector="step=updated")
    assert [one["revision"] for one in kept(1)] == [3]
