"""Says whether the default profile would let some pods run together on a node. Pure.

Their volumes are not considered, because the caller is about to bring those there.
"""

import contextlib
from collections.abc import Iterable, Sequence

from podling.controlplane.scheduler.cycle import Cycle
from podling.controlplane.scheduler.node_info import NodeInfo, node_facts
from podling.controlplane.scheduler.plugins.taint_toleration import UNTOLERATED
from podling.controlplane.scheduler.pod_info import PodInfo, pod_info
from podling.controlplane.scheduler.profiles import Listers, default_profile
from podling.controlplane.scheduler.snapshot import Cluster
from podling.kube.objects import meta, pod_state
from podling.kube.objects.meta import Object
from podling.kube.objects.node_selection import tolerates

_STATES = {
    "node.kubernetes.io/disk-pressure": "its disk is nearly full",
    "node.kubernetes.io/memory-pressure": "it is short of memory",
    "node.kubernetes.io/pid-pressure": "it is short of process IDs",
    "node.kubernetes.io/not-ready": "it is not ready",
    "node.kubernetes.io/unreachable": "it does not answer",
}


def obstacle(
    pods: Sequence[Object], node_name: str, nodes: Iterable[Object], others: Iterable[Object]
) -> str:
    """Return why new pods like `pods` would not all fit beside `others`, or ""."""
    cluster, profile = Cluster(), default_profile(Listers())
    for node in nodes:
        with contextlib.suppress(KeyError, ValueError):  # The scheduler ignores it too.
            cluster.set_node(node_facts(node))
    for pod in filter(pod_state.node_name, others):
        with contextlib.suppress(KeyError, ValueError):
            cluster.set_pod(pod_info(pod))
    if (target := cluster.node(node_name)) is None:
        return "there is no such Node"
    for pod in pods:
        metadata = {k: v for k, v in meta.metadata(pod).items() if k != "deletionTimestamp"}
        info = pod_info({"metadata": metadata, "spec": {**pod["spec"], "nodeName": ""}})
        cycle = Cycle(info, cluster.snapshot(), profile)
        if rejection := cycle.rejection or cycle.filter(target):
            reasons = (_taint(target, info) if e == UNTOLERATED else e for e in rejection.reasons)
            return ", ".join(reasons)
        cluster.assume(info, node_name)
    return ""


def _taint(node: NodeInfo, pod: PodInfo) -> str:
    """Other taints stay unnamed, because the reader may not be allowed to read Nodes."""
    for taint in node.facts.taints:
        if taint["key"] in _STATES and not tolerates(pod.tolerations, taint):
            return _STATES[taint["key"]]
    return "it has a taint that they do not tolerate, which `kubectl describe node` shows"
