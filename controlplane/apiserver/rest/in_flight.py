"""Limits the requests in flight; the rest get a 429 and are to retry.

A request counts from before its body is read, so a client that may send one can have many in flight
for as long as a time-out allows. Each user has a limit, and all together have twice as much: no
user can lock out the others. The cluster's own components count for themselves only, so that Leases
are renewed however many users there are.

Upstream's priority and fairness does the same with queues; its levels `exempt`, `system` and
`leader-election` are the components here.
"""

from contextlib import AbstractContextManager
from dataclasses import dataclass, field

from msgspec import Struct

from podling.controlplane.apiserver.users import MASTERS, User
from podling.kube.objects import errors

READING = frozenset({"get", "list", "watch", "head"})
COMPONENTS = "system:kube-"
"""How the names of scheduler and controllers begin. They come from certificates, or from inside."""
USERS = 2
"""How many users can have as many in flight as each of them may."""


@dataclass(frozen=True, slots=True)
class InFlightConfig:
    """For one user; upstream's --max-requests-inflight and --max-mutating-requests-inflight."""

    reads_max: int = 400
    writes_max: int = 200


class InFlight:
    """Counts requests until their answer begins. Watches are bounded by their own buffers."""

    def __init__(self, config: InFlightConfig) -> None:
        self._reads = _Seats(config.reads_max)
        self._writes = _Seats(config.writes_max)

    def admitted(self, verb: str, user: User) -> AbstractContextManager[None]:
        """Counts one request; entering raises errors.TooManyRequests."""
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
    """The reads in flight, or the writes."""

    limit: int
    """For one user."""
    of_user: dict[str, int] = field(default_factory=dict)
    shared: int = 0
    """Those that are not of the cluster's components."""


class _Seat(Struct, frozen=True):
    seats: _Seats
    user: str
    shared: bool

    def __enter__(self) -> None:
        seats = self.seats
        taken = seats.of_user.get(self.user, 0)
        if taken >= seats.limit or (self.shared and seats.shared >= USERS * seats.limit):
            raise errors.TooManyRequests()
        seats.of_user[self.user] = taken + 1
        seats.shared += self.shared

    def __exit__(self, *exc_info: object) -> None:
        seats = self.seats
        seats.shared -= self.shared
        if others := seats.of_user.pop(self.user) - 1:
            seats.of_user[self.user] = others


def _is_component(user: User) -> bool:
    return MASTERS in user.groups or user.name.startswith(COMPONENTS) or bool(user.node_name)
