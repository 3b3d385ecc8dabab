"""The NodeUnschedulable plugin, which rejects cordoned nodes unless the pod tolerates their
taint.
"""

from collections.abc import Sequence
from typing import Final

from podling.controlplane.scheduler.node_info import NodeInfo
from podling.controlplane.scheduler.plugins.plugin import ACCEPTED, Plugin
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.snapshot import Snapshot
from podling.kube.objects.node_selection import NO_SCHEDULE, tolerates

UNSCHEDULABLE: Final = "node(s) were unschedulable"
CORDON: Final = {"key": "node.kubernetes.io/unschedulable", "effect": NO_SCHEDULE}


class NodeUnschedulable(Plugin[PodInfo]):
    name = "NodeUnschedulable"
    woken_by_any_taint = False
    helped_by_preemption = False

    def prepare(self, pod: PodInfo, snapshot: Snapshot) -> PodInfo | None:
        return None if tolerates(pod.tolerations, CORDON) else pod

    def filter(self, state: PodInfo, node: NodeInfo) -> Sequence[str]:
        return (UNSCHEDULABLE,) if node.facts.unschedulable else ACCEPTED
