"""The SchedulingGates plugin, which keeps a pod out of the queue until its last gate is removed."""

from podling.controlplane.scheduler.plugins.plugin import Plugin
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.snapshot import Snapshot


class SchedulingGates(Plugin[None]):
    name = "SchedulingGates"

    def pre_enqueue(self, pod: PodInfo) -> bool:
        return not pod.gated

    def prepare(self, pod: PodInfo, snapshot: Snapshot) -> None:
        return None
