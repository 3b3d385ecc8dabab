"""The replaceable parts of a kubelet: those that touch the machine or real containers."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from pathlib import Path

from podling.kube.client.client import Client
from podling.node.kubelet.containers.node_facts import NodeFacts
from podling.node.kubelet.cri.runtime_client import RuntimeClient
from podling.node.kubelet.csi.gate import CsiGate
from podling.node.kubelet.eviction.eviction_manager import EvictionManager
from podling.node.kubelet.housekeeping.image_gc import ImageCollector
from podling.node.kubelet.housekeeping.log_rotation import LogRotation
from podling.node.kubelet.logs.log_directory import LogDirectory
from podling.node.kubelet.logs.termination_messages import TerminationMessages
from podling.node.kubelet.network_gate import NetworkGate, OpenGate
from podling.node.kubelet.pods.node_tools import NodeTools, StopWitness
from podling.node.kubelet.pods.user_namespaces import UserNamespaces
from podling.node.kubelet.probes.prober import Prober
from podling.node.kubelet.server.node_api import NodeApi, ProjectLogs


@dataclass(frozen=True, slots=True)
class KubeletParts:
    """The classes that a kubelet builds its parts from, and an optional client. See `hollow`."""

    facts: type[NodeFacts] = NodeFacts
    tools: type[NodeTools] = NodeTools
    prober: Callable[[RuntimeClient], Prober] = Prober
    log_directory: Callable[[Path], LogDirectory] = LogDirectory
    user_namespaces: type[UserNamespaces] = UserNamespaces
    node_api: type[NodeApi] = NodeApi
    log_rotation: Callable[..., LogRotation] = LogRotation
    image_collector: type[ImageCollector] = ImageCollector
    eviction_manager: type[EvictionManager] = EvictionManager
    csi: type[CsiGate] = CsiGate
    network_gate: NetworkGate = field(default_factory=OpenGate)
    watch_client: Client | None = None
    """A client with the kubelet's identity and no connection limit, to watch the objects that pods
    mount. Without one, those watches take turns on a few connections of the main client."""
    traffic: Callable[[float], object] | None = None
    """Given the event loop's time, returns what the node's API serves as `/traffic`."""
    on_heartbeat: Callable[[bool], None] = lambda _: None
    """Is told whether each attempt to renew the node's Lease has succeeded."""
    messages: type[TerminationMessages] = TerminationMessages
    stop_witness: StopWitness | None = None
    observations: Callable[[], Awaitable[object]] | None = None
    """Returns what the node's API serves as `/observations`."""
    project_logs: ProjectLogs | None = None


REAL_PARTS = KubeletParts()
