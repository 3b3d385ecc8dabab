"""The collaborators that all requests of a node share, and the record of a finished one."""

import asyncio
import email.utils
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from random import Random
from typing import NamedTuple, Protocol

from podling.aiokit.concurrency.tasks import TaskSet, contain
from podling.aiokit.timing.clock import WallClock
from podling.proxy.failover import Failover
from podling.proxy.http_core.balancing import Address, Balancers
from podling.proxy.http_core.holds import Holds
from podling.proxy.http_core.limits import Limits, for_this_process
from podling.proxy.http_core.messages import Peer, Request
from podling.proxy.http_core.passwords import Passwords
from podling.proxy.http_core.pools import Path, Pools
from podling.proxy.http_core.table import ServicePort

CLIENT_LEFT = 499
"""The status that is recorded if the client leaves before the response, as in nginx."""


class Finished(NamedTuple):
    """The record of one request, for metrics and logs."""

    request: Request
    peer: Peer
    route: str
    """The name of the rule; empty if none matched."""
    status: int
    seconds: float
    received: int
    """The bytes in the request's body."""
    sent: int
    target: ServicePort | None
    endpoint: Address | None
    attempts: int
    problem: str
    """Why the proxy responded itself or broke off; empty otherwise."""
    tried: tuple[Address, ...] = ()
    """The endpoint of each attempt."""
    is_tls: bool = False
    """Whether the route asks for TLS to the endpoint."""


class Steering(Protocol):
    """Lets the proxy stand in for each client: with its endpoints, connections and HTTP version."""

    def choices(self, peer: Peer, target: ServicePort) -> tuple[Sequence[Address], bytes | None]:
        """Return the client's endpoints, and its affinity token if it has one. Raises Refused."""

    def path(self, peer: Peer, target: ServicePort, endpoint: Address) -> Path: ...


def _allow_all(_peer: Peer, _endpoint: Address) -> bool:
    return True


@dataclass(slots=True)
class Forwarding:
    """Everything that an exchange needs besides its request and its rule."""

    balancers: Balancers
    pools: Pools
    clock: WallClock
    rng: Random
    allows: Callable[[Peer, Address], bool] = _allow_all
    """Says whether network policies let this client's request go to an endpoint."""
    steering: Steering | None = None
    """If given, it takes the place of `allows`."""
    failover: Failover = field(default_factory=Failover, kw_only=True)
    observers: list[Callable[[Finished], None]] = field(default_factory=list)
    ejected: list[Callable[[ServicePort, Address], None]] = field(default_factory=list)
    """Observers of the circuit breaker."""
    attempted: Callable[[ServicePort, Address, bool], None] = lambda *_: None
    """Told of each attempt at an endpoint, and whether it has failed."""
    limits: Limits = field(default_factory=for_this_process)
    passwords: Passwords = field(default_factory=Passwords)
    tasks: TaskSet = field(default_factory=lambda: TaskSet("http-requests", contain))
    loop: asyncio.AbstractEventLoop = field(default_factory=asyncio.get_running_loop)
    holds: Holds = field(default_factory=Holds)
    in_progress: int = 0
    held_bytes: int = 0
    """The size of the uploads that are, or have been, collected for the requests in progress."""
    _by_route: dict[str, int] = field(default_factory=dict)
    _date: tuple[int, bytes] = (-1, b"")

    def enter(self, route: str) -> bool:
        """Count a request as in progress until `leave`, unless its route has too many."""
        own = self._by_route.get(route, 0)
        if own >= 3 * (self.limits.requests - self.in_progress):
            return False
        self._by_route[route] = own + 1
        self.in_progress += 1
        return True

    def leave(self, route: str) -> None:
        self.in_progress -= 1
        if left := self._by_route.pop(route) - 1:
            self._by_route[route] = left

    def date(self) -> bytes:
        """Return the value of the `Date` header."""
        second = int(self.clock())
        if second != self._date[0]:
            self._date = second, email.utils.formatdate(second, usegmt=True).encode()
        return self._date[1]

    async def close(self) -> None:
        await self.tasks.close()
        await self.pools.close()
