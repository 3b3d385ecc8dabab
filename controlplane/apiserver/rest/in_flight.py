"""Limits the number of requests in flight; the excess gets a 429 response.

A request counts from before its body is read, so a slow client can hold its slots until the
timeout. Each user has a limit, and all users together have twice that, so one user cannot lock out
the others. The cluster's own components have only their individual limits, so Leases are renewed
however many users there are.

These limits apply behind the queues of priority and fairness. They bound what its seats do not:
exempt requests, and requests that have waited so long for something else that they lost their seat.
"""

from contextlib import AbstractContextManager
from dataclasses import dataclass, field

from msgspec import Struct

from podling.controlplane.apiserver import accounting
from podling.controlplane.apiserver.users import MASTERS, User
from podling.kube.objects import errors

READING = frozenset({"get", "list", "watch", "head"})
COMPONENTS = "system:kube-"
"""The user name prefix of the scheduler and controllers, from certificates or in process."""
USERS = 2
"""The limit for all users together, as a multiple of the limit for one."""


@dataclass(frozen=True, slots=True)
class InFlightConfig:
    """The limits for one user, like --max-requests-inflight and
    --max-mutating-requests-inflight.
    """

    reads_max: int = 400
    writes_max: int = 200

    @property
    def seats(self) -> int:
        """The number of seats that the priority levels share, as upstream."""
        return self.reads_max + self.writes_max


class InFlight:
    """Counts requests until their response begins. Watches are limited by their own buffers."""

    def __init__(self, config: InFlightConfig) -> None:
        self._reads = _Seats(config.reads_max)
        self._writes = _Seats(config.writes_max)

    def admitted(self, verb: str, user: User) -> AbstractContextManager[None]:
        """Return a context that counts one request; entering it may raise
        errors.TooManyRequests.
        """
        seats = self._reads if verb in READING else self._writes
        return _Seat(seats, user.name, shared=not _is_component(user))

    @property
    def reads(self) -> int:
        return sum(self._reads.of_user.values())

    @property
    def writes(self) -> int:
        return sum(self._writes.of_user.values())


@dataclass(slots=True)
class _Seats:
    """The counters of either the reads or the writes in flight."""

    limit: int
    """The limit for one user."""
    of_user: dict[str, int] = field(default_factory=dict)
    shared: int = 0
    """The requests in flight from all users other than the cluster's components."""


class _Seat(Struct, frozen=True):
    seats: _Seats
    user: str
    shared: bool

    def __enter__(self) -> None:
        seats = self.seats
        taken = seats.of_user.get(self.user, 0)
        if taken >= seats.limit or (self.shared and seats.shared >= USERS * seats.limit):
            raise accounting.terminated(errors.TooManyRequests())
        seats.of_user[self.user] = taken + 1
        seats.shared += self.shared

    def __exit__(self, *exc_info: object) -> None:
        seats = self.seats
        seats.shared -= self.shared
        if others := seats.of_user.pop(self.user) - 1:
            seats.of_user[self.user] = others


def _is_component(user: User) -> bool:
    return MASTERS in user.groups or user.name.startswith(COMPONENTS) or bool(user.node_name)
