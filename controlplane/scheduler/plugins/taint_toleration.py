"""The TaintToleration plugin: untolerated taints reject a node, or lower its score if they are
soft.
"""

from collections.abc import Sequence
from typing import Final

from podling.controlplane.scheduler.node_info import NodeInfo
from podling.controlplane.scheduler.plugins.plugin import ACCEPTED, Plugin, fewest_is_best
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.snapshot import Snapshot
from podling.kube.objects.node_selection import NO_EXECUTE, NO_SCHEDULE, tolerates

UNTOLERATED: Final = "node(s) had untolerated taint(s)"
"""The message omits the taints, because a user who may read the pod may not be allowed to read
nodes.
"""


class TaintToleration(Plugin[PodInfo]):
    name = "TaintToleration"
    woken_by_any_taint = False
    helped_by_preemption = False

    def prepare(self, pod: PodInfo, snapshot: Snapshot) -> PodInfo:
        return pod

    def filter(self, state: PodInfo, node: NodeInfo) -> Sequence[str]:
        for taint in node.facts.taints:
            hard = taint.get("effect") in (NO_SCHEDULE, NO_EXECUTE)
            if hard and not tolerates(state.tolerations, taint):
                return (UNTOLERATED,)
        return ACCEPTED

    def score(self, state: PodInfo, nodes: Sequence[NodeInfo]) -> list[float] | None:
        if not any(node.facts.taints for node in nodes):
            return None
        return fewest_is_best([float(_soft(state, node)) for node in nodes])


def _soft(pod: PodInfo, node: NodeInfo) -> int:
    return sum(
        taint.get("effect") == "PreferNoSchedule" and not tolerates(pod.tolerations, taint)
        for taint in node.facts.taints
    )
