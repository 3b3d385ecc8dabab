"""The NodePorts plugin, which gives each host port of a node to only one pod."""

from collections.abc import Sequence
from typing import Final

from podling.controlplane.scheduler.node_info import NodeInfo
from podling.controlplane.scheduler.plugins.plugin import (
    ACCEPTED,
    Change,
    NodeChange,
    Plugin,
    PodChange,
)
from podling.controlplane.scheduler.pod_info import HostPort, PodInfo
from podling.controlplane.scheduler.snapshot import Snapshot

PORTS: Final = "node(s) didn't have free ports for the requested pod ports"


class NodePorts(Plugin[tuple[HostPort, ...]]):
    name = "NodePorts"

    def prepare(self, pod: PodInfo, snapshot: Snapshot) -> tuple[HostPort, ...] | None:
        return pod.host_ports or None

    def filter(self, state: tuple[HostPort, ...], node: NodeInfo) -> Sequence[str]:
        taken = any(port.clashes(used) for port in state for used in node.host_ports)
        return (PORTS,) if taken else ACCEPTED

    def woken_by(self, pod: PodInfo, change: Change) -> bool:
        match change:
            case PodChange(PodInfo() as gone, None):
                return any(own.clashes(used) for own in pod.host_ports for used in gone.host_ports)
        return isinstance(change, NodeChange) and change.before is None
