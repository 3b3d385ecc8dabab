"""The settings of `podling runtime`."""

from dataclasses import dataclass
from ipaddress import IPv4Network
from pathlib import Path

from podling.cluster.layout import Layout
from podling.node.images.registry_settings import RegistrySettings
from podling.node.network import shared_router
from podling.node.network.router import Router

SHIM_SOCKET = Path("shim.sock")
"""The shim's socket, relative to the state directory, whose full path may be too long for a
socket.
"""


@dataclass(frozen=True, slots=True)
class RuntimeOptions:
    """The flags of `podling runtime`; paths are absolute."""

    layout: Layout
    state: Path
    socket: Path
    pod_cidr: IPv4Network
    registries: RegistrySettings
    nri_socket: Path | None

    def router(self) -> Router | None:
        """Acquire the pod network's router, or None for a loopback range. It lives as long as any
        holder.
        """
        if self.pod_cidr.is_loopback:
            return None
        return shared_router.acquire(self.pod_cidr.supernet(new_prefix=16), self.state / "router")
