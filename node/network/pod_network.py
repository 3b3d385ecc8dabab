"""Where a pod gets a network namespace or an address: a seam, for other networks too.

`LoopbackNetwork` needs no set-up and no privilege: Linux answers on all of 127.0.0.0/8, so a pod's
address is merely a free one of the node's range. `BridgeNetwork` does the same with a router's
network, and gives a namespace to the pods that ask for one.
"""

import logging
import socket
from collections.abc import Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Interface, IPv4Network, ip_address
from typing import Protocol

from podling.aiokit import addresses
from podling.node.network.address_pool import AddressPool, NetworkError, parse_range
from podling.node.network.host_ports import HostPort, HostPorts
from podling.node.network.kernel.namespaces import Namespace
from podling.node.network.router import Router

log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class Attachment:
    """A sandbox's place in the network."""

    addresses: tuple[str, ...]
    """The main one first."""
    namespace: Namespace | None
    """The caller closes it once the sandbox holds it. None: the address is one of the machine."""


class PodNetwork(Protocol):
    """Attaches sandboxes, and opens their host ports."""

    has_namespaces: bool
    node_address: str
    """Stands for "all addresses" of a node that shares its machine; otherwise empty."""

    @property
    def trouble(self) -> str:
        """Why no pod can be attached now, for people; empty when it can."""

    def configure(self, cidrs: Sequence[str]) -> None:
        """The node's ranges; sandboxes that have addresses keep them. Raises NetworkError."""

    async def restore(
        self, sandbox_id: str, held: Sequence[str], ports: Sequence[HostPort]
    ) -> None:
        """The addresses and ports that a sandbox had before this process started."""

    async def attach(
        self, sandbox_id: str, ports: Sequence[HostPort] = (), *, own_namespace: bool = False
    ) -> Attachment:
        """For a new sandbox. Raises NetworkError, and has changed nothing then."""

    async def detach(self, sandbox_id: str) -> None:
        """An unknown sandbox is no error."""

    async def close(self) -> None:
        """Close the host ports; sandboxes stay attached."""


class LoopbackNetwork:
    """Addresses that are the machine's own; of a node's ranges it uses the first."""

    has_namespaces = False
    _within = IPv4Network("127.0.0.0/8")

    def __init__(self, cidrs: Sequence[str] = (), node_address: str = "") -> None:
        self.node_address = node_address
        self._pool = AddressPool()
        self._host_ports = HostPorts(node_address, self.source_socket)
        self.configure(cidrs)

    @property
    def trouble(self) -> str:
        return "" if self._pool.range else "the node has no pod address range (podCIDR) yet"

    def configure(self, cidrs: Sequence[str]) -> None:
        if cidrs and cidrs[0]:
            self._use_range(parse_range(cidrs[0], self._within))

    async def restore(
        self, sandbox_id: str, held: Sequence[str], ports: Sequence[HostPort]
    ) -> None:
        if held:
            self._pool.held[sandbox_id] = IPv4Address(held[0])
            try:
                await self._host_ports.open(sandbox_id, held[0], ports)
            except OSError as error:
                log.error("sandbox %s has lost its host ports: %s", sandbox_id, error.strerror)

    async def attach(
        self, sandbox_id: str, ports: Sequence[HostPort] = (), *, own_namespace: bool = False
    ) -> Attachment:
        if self.trouble:
            raise NetworkError(self.trouble)
        address = self._pool.allocate(sandbox_id)
        try:
            await self._host_ports.open(sandbox_id, str(address.ip), ports)
            return Attachment((str(address.ip),), self._route(sandbox_id, address, own_namespace))
        except OSError as error:
            await self.detach(sandbox_id)
            raise NetworkError(error.strerror) from None

    async def detach(self, sandbox_id: str) -> None:
        self._host_ports.release(sandbox_id)
        self._pool.held.pop(sandbox_id, None)

    async def close(self) -> None:
        await self._host_ports.close()

    def source_socket(self, kind: int, client: str, endpoint: str) -> socket.socket | None:
        """A socket from which the pod at `endpoint` sees the address `client`, if one can be."""
        return addresses.local_source_socket(kind, client, endpoint)

    def _use_range(self, pods: IPv4Network) -> None:
        self._pool.range = pods

    def _route(
        self, sandbox_id: str, address: IPv4Interface, own_namespace: bool
    ) -> Namespace | None:
        return None


class BridgeNetwork(LoopbackNetwork):
    """A node's bridge in the router of its cluster."""

    has_namespaces = True

    def __init__(self, router: Router, cidrs: Sequence[str] = (), node_address: str = "") -> None:
        self._router = router
        self._within = router.network
        super().__init__(cidrs, node_address)

    def repair(self) -> bool:
        """Restore the routes that the machine has lost; whether there were any. Raises OSError."""
        return self._router.repair(self._pool.range)

    async def detach(self, sandbox_id: str) -> None:
        address = self._pool.held.get(sandbox_id)
        await super().detach(sandbox_id)
        if address is not None:
            try:
                self._router.remove_pod(address)
            except OSError as error:  # The pod must be able to go, also if the link was deleted.
                log.error("sandbox %s: %s", sandbox_id, error.strerror)

    def source_socket(self, kind: int, client: str, endpoint: str) -> socket.socket | None:
        if addresses.is_local(endpoint):
            return super().source_socket(kind, client, endpoint)
        source, pods = ip_address(client), self._pool.range
        routable = source.version == 4 and not source.is_loopback and client != endpoint
        if not routable or pods is None or ip_address(endpoint) not in pods:
            return None
        return addresses.bind_source(self._router.transparent_socket(kind), client)

    def _use_range(self, pods: IPv4Network) -> None:
        try:
            self._router.add_node(pods)
        except OSError as error:
            raise NetworkError(error.strerror) from None
        super()._use_range(pods)

    def _route(
        self, sandbox_id: str, address: IPv4Interface, own_namespace: bool
    ) -> Namespace | None:
        if own_namespace:
            return self._router.add_pod(address, sandbox_id)
        self._router.remove_pod(address.ip)  # An agent may have died in the middle of `attach`.
        return None
