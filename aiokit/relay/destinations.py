"""What a relay needs to know of where its clients go."""

import socket
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from podling.aiokit.addresses import bind_source
from podling.aiokit.low_ports import actual_port, is_cluster_loopback

#: An IP address and a port.
Address = tuple[str, int]

#: Socket type, client's IP, endpoint's IP -> a socket from which the endpoint sees the client's
#: address; None: an ordinary one is used. May raise OSError.
SourceSockets = Callable[[int, str, str], socket.socket | None]

#: Address, port, and TCP or UDP -> the port at which this machine reaches that endpoint instead.
PortMap = Mapping[tuple[str, int, str], int]


@dataclass(frozen=True, slots=True)
class Outbound:
    """How a relay connects to endpoints."""

    sources: SourceSockets
    ports: PortMap = field(default_factory=dict)

    def address(self, endpoint: Address, protocol: str) -> Address:
        host, port = endpoint[0], actual_port(*endpoint)
        return host, self.ports.get((host, port, protocol), port)

    def source(self, kind: int, client: str, called: str, endpoint: str) -> socket.socket | None:
        """As `sources`; `called` is the address that the client has connected to."""
        found = self.sources(kind, client, endpoint)
        outside = "." in called and not called.startswith("127.")
        if found is None and outside and is_cluster_loopback(endpoint):
            # Otherwise any client would seem to be 127.0.0.1, which servers trust.
            return bind_source(socket.socket(type=kind), called)
        return found


class Destinations(Protocol):
    """The endpoints behind one listener; `now` is seconds of the event loop's clock."""

    def order(self, client: str, now: float) -> Sequence[Address]:
        """The endpoints to try for a new connection or flow, best first; maybe none."""

    def connected(self, client: str, endpoint: Address, now: float) -> None:
        """The client was given this endpoint."""

    def timed_out(self, endpoint: Address, now: float) -> None:
        """The endpoint neither accepted nor refused a connection in time."""

    def __contains__(self, endpoint: Address) -> bool:
        """Whether a UDP flow may stay with this endpoint."""


@dataclass(frozen=True, slots=True)
class OneDestination:
    """`Destinations` without a choice."""

    endpoint: Address

    def order(self, client: str, now: float) -> Sequence[Address]:
        return (self.endpoint,)

    def connected(self, client: str, endpoint: Address, now: float) -> None:
        """There is nothing to remember."""

    def timed_out(self, endpoint: Address, now: float) -> None:
        """There is no other to prefer."""

    def __contains__(self, endpoint: Address) -> bool:
        return endpoint == self.endpoint
