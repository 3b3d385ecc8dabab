"""What a relay needs to know of where its clients go."""

import socket
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Protocol

#: An IP address and a port.
Address = tuple[str, int]

#: Socket type, client's IP, endpoint's IP -> a socket from which the endpoint sees the client's
#: address; None: an ordinary one is used. May raise OSError.
SourceSockets = Callable[[int, str, str], socket.socket | None]


class Destinations(Protocol):
    """The endpoints behind one listener; `now` is seconds of the event loop's clock."""

    def order(self, client: str, now: float) -> Sequence[Address]:
        """The endpoints to try for a new connection or flow, best first; maybe none."""

    def connected(self, client: str, endpoint: Address, now: float) -> None:
        """The client was given this endpoint."""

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

    def __contains__(self, endpoint: Address) -> bool:
        return endpoint == self.endpoint
