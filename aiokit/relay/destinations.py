"""The interfaces through which a relay chooses endpoints and connects to them."""

import socket
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from podling.aiokit.addresses import bind_source
from podling.aiokit.links import INTACT, VIA_HERE, Links
from podling.aiokit.low_ports import is_cluster_loopback, moved_port, shifted_port

#: An IP address and a port.
Address = tuple[str, int]

#: Given the socket type, the client's IP and the endpoint's IP, returns a socket from which the
#: endpoint sees the client's address, or None to use an ordinary one. May raise OSError.
SourceSockets = Callable[[int, str, str], socket.socket | None]

#: Called with an endpoint that was dialed for one connection, and whether it has accepted.
OnDial = Callable[[Address, bool], None]

#: Address, port, and TCP or UDP -> the port at which this machine reaches that endpoint instead.
PortMap = Mapping[tuple[str, int, str], int]


def real_address(endpoint: Address, protocol: str, ports: PortMap) -> Address:
    """Return the address to connect to for an endpoint."""
    host = endpoint[0]
    port = shifted_port(*endpoint)
    return host, ports.get((host, port, protocol)) or moved_port(host, port, protocol)


@dataclass(frozen=True, slots=True)
class Outbound:
    """The source sockets and port mappings that a relay uses to connect to endpoints."""

    sources: SourceSockets
    ports: PortMap = field(default_factory=dict)
    links: Links = INTACT
    """The injected faults between clients and endpoints."""
    failed: Callable[[str, Address, bool, float], None] = lambda *_: None
    """Told of each failed attempt: its client, its endpoint, whether it was the last, and when."""
    at_node: bool = False
    """Whether clients call this node's own address, and so their traffic takes its links."""
    is_transparent: Callable[[], bool] = lambda: False
    """Whether a client's TCP must notice a cut, as it would if no relay acknowledged its bytes."""

    def end_of(self, client: str) -> str:
        """Return a client as an end in `links`."""
        return client + VIA_HERE if self.at_node else client

    def address(self, endpoint: Address, protocol: str) -> Address:
        return real_address(endpoint, protocol, self.ports)

    def source(self, kind: int, client: str, called: str, endpoint: str) -> socket.socket | None:
        """Return the socket to connect from, or None for an ordinary one. `called` is the address
        that the client connected to.
        """
        found = self.sources(kind, client, endpoint)
        outside = "." in called and not called.startswith("127.")
        if found is None and outside and is_cluster_loopback(endpoint):
            # Otherwise any client would seem to be 127.0.0.1, which servers trust.
            return bind_source(socket.socket(type=kind), called)
        return found


class Destinations(Protocol):
    """Chooses among the endpoints behind one listener. `now` is the event loop's time in
    seconds.
    """

    def order(self, client: str, now: float) -> Sequence[Address]:
        """Return the endpoints to try for a new connection or flow, best first; may be empty."""

    def connected(self, client: str, endpoint: Address, now: float) -> None:
        """Record that the client was connected to this endpoint."""

    def timed_out(self, endpoint: Address, now: float) -> None:
        """Record that the endpoint neither accepted nor refused a connection in time."""

    def refused_flow(self, endpoint: Address, now: float) -> bool:
        """Record that the endpoint refused a datagram, and return whether its flow should end."""

    def __contains__(self, endpoint: Address) -> bool:
        """Whether a UDP flow may stay with this endpoint."""


@dataclass(frozen=True, slots=True)
class OneDestination:
    """`Destinations` with a single fixed endpoint."""

    endpoint: Address

    def order(self, client: str, now: float) -> Sequence[Address]:
        return (self.endpoint,)

    def connected(self, client: str, endpoint: Address, now: float) -> None:
        """Do nothing: a single endpoint needs no session affinity."""

    def timed_out(self, endpoint: Address, now: float) -> None:
        """Do nothing: there is no other endpoint to prefer."""

    def refused_flow(self, endpoint: Address, now: float) -> bool:
        return True

    def __contains__(self, endpoint: Address) -> bool:
        return endpoint == self.endpoint
