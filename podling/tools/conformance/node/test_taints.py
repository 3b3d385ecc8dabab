"""NoExecute taints: pods are evicted from the node when their toleration expires.

Everything else on the node is evicted too, so these tests are marked `serial`.
"""

import pytest

from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.containers import pods, start
from podling.tools.conformance.placement import on
from podling.tools.conformance.workloads import holds, pod


def taint(kube: Client, node: str, *taints: Json) -> None:
    """Set the test's own taints on a node, replacing those it set before."""

    def change(found: Json) -> None:
        others = [
            one
            for one in found["spec"].get("taints") or []
            if one["key"] != "conformance.test/evict"
        ]
        found["spec"]["taints"] = others + list(taints)

    kube.update_on_conflict(f"/api/v1/nodes/{node}", change)


EVICT = {"key": "conformance.test/evict", "value": "now", "effect": "NoExecute"}


def tolerating(seconds: int, **spec: object) -> Json:
    toleration = {
        "key": EVICT["key"],
        "operator": "Exists",
        "effect": "NoExecute",
        "tolerationSeconds": seconds,
    }
    return pod(tolerations=[toleration], **spec)


@pytest.mark.upstream(
    "[sig-node] NoExecuteTaintManager Single Pod removing taint cancels eviction [Conformance] [Disruptive] [Serial]",
    needs="S",
)
@pytest.mark.serial
def test_taint_removed_in_time(kube: Client, namespace: str) -> None:
    path = f"{pods(namespace)}/a"
    node = start(kube, namespace, "a", tolerating(6))["spec"]["nodeName"]
    taint(kube, node, EVICT)
    try:
        holds(
            lambda: "deletionTimestamp" not in kube.get(path)["metadata"],
            "the taint is tolerated",
            2,
        )
        taint(kube, node)
        holds(
            lambda: "deletionTimestamp" not in kube.get(path)["metadata"],
            "without the taint it stays",
            8,
        )
        taint(kube, node, EVICT)
        eventually(lambda: not kube.exists(path), "with the taint it has to go")
    finally:
        taint(kube, node)


@pytest.mark.upstream(
    "[sig-node] NoExecuteTaintManager Multiple Pods evicts pods with minTolerationSeconds [Conformance] [Disruptive] [Serial]",
    needs="S",
)
@pytest.mark.serial
def test_each_leaves_when_its_patience_ends(kube: Client, namespace: str) -> None:
    node = start(kube, namespace, "a", tolerating(3))["spec"]["nodeName"]
    start(kube, namespace, "b", tolerating(20, **on(node)))
    taint(kube, node, EVICT)
    try:
        eventually(lambda: not kube.exists(f"{pods(namespace)}/a"), "the first has to go")
        assert "deletionTimestamp" not in kube.get(f"{pods(namespace)}/b")["metadata"]
        eventually(lambda: not kube.exists(f"{pods(namespace)}/b"), "the second has to go")
    finally:
        taint(kube, node)
