"""What a driver tells the kubelet when it registers, and whether that is acceptable. Pure."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from podling.kube.objects import own_volumes
from podling.node.csipb import csi_pb2 as csi
from podling.node.csipb.registration_pb2 import PluginInfo
from podling.node.kubelet.volumes import kubelet_directory

Capability = csi.NodeServiceCapability.RPC

_NAME = re.compile(r"[a-zA-Z0-9]([-.a-zA-Z0-9]{0,61}[a-zA-Z0-9])?")
_VERSION_1 = re.compile(r"v?1(\..*)?")


@dataclass(frozen=True, slots=True)
class DriverInfo:
    """A registered driver."""

    name: str
    socket: Path
    """The driver's socket, as the kubelet sees it."""
    root: str
    """The kubelet's directory, as the driver sees it."""
    node_id: str
    volume_limit: int
    topology: Mapping[str, str]
    capabilities: frozenset[int]

    def can(self, capability: int) -> bool:
        return capability in self.capabilities

    def path(self, relative: str) -> str:
        """Return a path in the kubelet's directory as the driver sees it."""
        return f"{self.root}/{relative}"


def refusal(plugin: PluginInfo) -> str:
    """Return why a plugin cannot register, or "" if it can."""
    if plugin.type != "CSIPlugin":
        return f'plugins of type "{plugin.type}" are not supported; only CSIPlugin is'
    if not _NAME.fullmatch(plugin.name):
        return f'"{plugin.name}" is not a valid name of a CSI driver'
    if plugin.name in own_volumes.DRIVERS:
        return f"the driver {plugin.name} is built into the kubelet"
    if not any(map(_VERSION_1.fullmatch, plugin.supported_versions)):
        offered = ", ".join(plugin.supported_versions) or "none"
        return f"the kubelet needs version 1 of CSI, but the driver offers {offered}"
    return ""


def locate(plugin: PluginInfo, registration: Path, root: Path) -> tuple[Path, str]:
    """Return the driver's socket, and the path by which the driver knows the kubelet's `root`.

    A driver that names the real directory is a plain process, or was configured for that path.
    """
    endpoint = plugin.endpoint.removeprefix("unix://")
    if Path(endpoint).is_relative_to(root):
        return Path(endpoint), str(root)
    socket = kubelet_directory.find(endpoint, root) or Path(endpoint) if endpoint else registration
    return socket, kubelet_directory.STANDARD
