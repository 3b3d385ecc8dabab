"""The interface that gives a pod its address or network namespace, and two implementations.

`LoopbackNetwork` needs no setup and no privileges: Linux responds on all of 127.0.0.0/8, so a pod's
address is just a free one in the node's range. `BridgeNetwork` does the same with a router's
network, and gives a namespace to the pods that request one.
"""

import logging
import socket
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Interface, IPv4Network, ip_address, ip_network
from typing import Protocol

from podling.aiokit.sockets import addresses
from podling.firewall import address_sets
from podling.firewall.address_sets import AddressSet
from podling.node.network.address_pool import AddressPool, NetworkError, parse_range
from podling.node.network.firewall import FAULT_EXEMPT_MARK
from podling.node.network.host_ports import HostPort, HostPorts
from podling.node.network.kernel.namespaces import Namespace
from podling.node.network.router import Router

log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class Attachment:
    """The addresses and network namespace of a sandbox."""

    addresses: tuple[str, ...]
    """The sandbox's IP addresses, the main one first."""
    namespace: Namespace | None
    """The network namespace, or None if the address is local to the machine.

    The caller closes it once the sandbox holds it.
    """


class PodNetwork(Protocol):
    """Attaches sandboxes, and opens their host ports."""

    has_namespaces: bool
    node_address: str
    """The address that replaces 0.0.0.0 on a node that shares its machine; otherwise empty."""

    @property
    def trouble(self) -> str:
        """The reason why no pod can be attached right now, or "" if pods can."""

    def configure(self, cidrs: Sequence[str]) -> None:
        """Set the node's pod CIDRs. Existing sandboxes keep their IPs. Raises NetworkError."""

    async def restore(
        self, sandbox_id: str, held: Sequence[str], ports: Sequence[HostPort]
    ) -> None:
        """Reserve the addresses and host ports that a sandbox had before this process started."""

    async def attach(
        self,
        sandbox_id: str,
        ports: Sequence[HostPort] = (),
        *,
        own_namespace: bool = False,
        preferred: str = "",
    ) -> Attachment:
        """Attach a new sandbox to the network, at the address `preferred` if that is free.

        Raises NetworkError, and then changes nothing.
        """

    def close_machine(
        self, sandbox_id: str, openings: Iterable[tuple[str, int]], outer: Iterable[str]
    ) -> None:
        """Keep a sandbox with a namespace from the machine's servers, until it is detached.

        `openings` has the networks and ports that stay open, and `outer` the machine's addresses
        that this process's network namespace lacks. Raises OSError.
        """

    async def detach(self, sandbox_id: str) -> None:
        """Free a sandbox's addresses and host ports. An unknown sandbox is not an error."""

    async def close(self) -> None:
        """Close the host ports; sandboxes stay attached."""


class LoopbackNetwork:
    """A `PodNetwork` with machine-local addresses from the node's first pod CIDR."""

    has_namespaces = False
    _within = IPv4Network("127.0.0.0/8")

    def __init__(self, cidrs: Sequence[str] = (), node_address: str = "") -> None:
        self.node_address = node_address
        self._pool = AddressPool()
        self.host_ports = HostPorts(node_address, self.source_socket)
        self.range_watchers: list[Callable[[], None]] = []
        """Called whenever the node's pod CIDR has been set."""
        self.configure(cidrs)

    @property
    def range(self) -> IPv4Network | None:
        return self._pool.range

    @property
    def sandboxes(self) -> dict[str, str]:
        """The ID of the sandbox that holds each address."""
        return {str(address): sandbox_id for sandbox_id, address in self._pool.held.items()}

    @property
    def trouble(self) -> str:
        return "" if self._pool.range else "the node has no pod address range (podCIDR) yet"

    def configure(self, cidrs: Sequence[str]) -> None:
        if cidrs and cidrs[0]:
            self._use_range(parse_range(cidrs[0], self._within))
            for watcher in self.range_watchers:
                watcher()

    async def restore(
        self, sandbox_id: str, held: Sequence[str], ports: Sequence[HostPort]
    ) -> None:
        if held:
            self._pool.held[sandbox_id] = IPv4Address(held[0])
            try:
                await self.host_ports.open(sandbox_id, held[0], ports)
            except OSError as error:
                log.error(
                    "cannot restore the host ports of sandbox %s: %s", sandbox_id, error.strerror
                )

    async def attach(
        self,
        sandbox_id: str,
        ports: Sequence[HostPort] = (),
        *,
        own_namespace: bool = False,
        preferred: str = "",
    ) -> Attachment:
        if self.trouble:
            raise NetworkError(self.trouble)
        address = self._pool.allocate(sandbox_id, IPv4Address(preferred) if preferred else None)
        try:
            await self.host_ports.open(sandbox_id, str(address.ip), ports)
            return Attachment((str(address.ip),), self._route(sandbox_id, address, own_namespace))
        except OSError as error:
            await self.detach(sandbox_id)
            raise NetworkError(error.strerror) from None

    def close_machine(
        self, sandbox_id: str, openings: Iterable[tuple[str, int]], outer: Iterable[str]
    ) -> None:
        """No sandbox has a namespace here."""

    async def detach(self, sandbox_id: str) -> None:
        self.host_ports.release(sandbox_id)
        self._pool.held.pop(sandbox_id, None)

    async def close(self) -> None:
        await self.host_ports.close()

    def source_socket(self, kind: int, client: str, endpoint: str) -> socket.socket | None:
        """Return a socket whose traffic `endpoint` sees as coming from `client`, if possible."""
        return addresses.local_source_socket(kind, client, endpoint)

    def pod_source_socket(self, kind: int, client: str, endpoint: str) -> socket.socket | None:
        """Like `source_socket`, but None unless both are pods, and `client` is on this machine."""
        return None  # On loopback addresses, the service proxy binds the client's address itself.

    def remove_rules(self) -> None:
        """Remove the nftables tables that enforce NetworkPolicies. Raises OSError."""

    def _use_range(self, pods: IPv4Network) -> None:
        self._pool.range = pods

    def _route(
        self, sandbox_id: str, address: IPv4Interface, own_namespace: bool
    ) -> Namespace | None:
        return None


class BridgeNetwork(LoopbackNetwork):
    """A `PodNetwork` that connects pods to the node's bridge in the cluster's router."""

    has_namespaces = True

    def __init__(self, router: Router, cidrs: Sequence[str] = (), node_address: str = "") -> None:
        self.router = router
        self._within = router.network if router.pods.subnet_of(router.network) else router.pods
        self._all_pods = AddressSet.of_networks(router.pods)
        super().__init__(cidrs, node_address)

    def repair(self) -> bool:
        """Restore the machine's routes, and return whether any was missing. Raises OSError."""
        return self.router.repair(self._pool.range)

    def close_machine(
        self, sandbox_id: str, openings: Iterable[tuple[str, int]], outer: Iterable[str]
    ) -> None:
        parsed = ((ip_network(network), port) for network, port in openings)
        of_ipv4 = [(each, port) for each, port in parsed if isinstance(each, IPv4Network)]
        addresses = [*map(IPv4Network, outer)]
        self.router.close_machine(self._pool.held[sandbox_id], of_ipv4, addresses)

    async def detach(self, sandbox_id: str) -> None:
        address = self._pool.held.get(sandbox_id)
        await super().detach(sandbox_id)
        if address is not None:
            try:
                self.router.remove_pod(address)
            except OSError as error:  # Deleting a pod must succeed even if the link is gone.
                log.error("sandbox %s: %s", sandbox_id, error.strerror)

    def source_socket(self, kind: int, client: str, endpoint: str) -> socket.socket | None:
        if (made := self._client_socket(kind, client, endpoint)) is not None:
            # The packets have the client's source address, but must not suffer its link faults a
            # second time.
            made.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, FAULT_EXEMPT_MARK)
        return made

    def _client_socket(self, kind: int, client: str, endpoint: str) -> socket.socket | None:
        if addresses.is_local(endpoint):
            return super().source_socket(kind, client, endpoint)
        source = ip_address(client)
        # After a restart, the pod CIDR is unknown until the Node has been read.
        pods = self._pool.range or self._pool.held.values()
        routable = source.version == 4 and not source.is_loopback and client != endpoint
        if not routable or ip_address(endpoint) not in pods:
            return None
        return addresses.bind_source(self.router.transparent_socket(kind), client)

    def pod_source_socket(self, kind: int, client: str, endpoint: str) -> socket.socket | None:
        pods, parse = self._all_pods, address_sets.parse
        # A pod that saw its own address as the source would not reply through the proxy.
        if client == endpoint or parse(client) not in pods or parse(endpoint) not in pods:
            return None
        local = addresses.is_local(client)
        made = socket.socket(type=kind) if local else self.router.transparent_socket(kind)
        return addresses.bind_source(made, client)

    def remove_rules(self) -> None:
        if self.range is not None:
            self.router.remove_policy_tables(self.range)

    def _use_range(self, pods: IPv4Network) -> None:
        try:
            self.router.add_node(pods)
        except OSError as error:
            raise NetworkError(error.strerror) from None
        super()._use_range(pods)

    def _route(
        self, sandbox_id: str, address: IPv4Interface, own_namespace: bool
    ) -> Namespace | None:
        if own_namespace:
            return self.router.add_pod(address, sandbox_id)
        # A node process that died in the middle of `attach` may have left routes behind.
        self.router.remove_pod(address.ip)
        return None
