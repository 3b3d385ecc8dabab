"""Limits the requests in flight; the rest get a 429 and are to retry.

A request counts from before its body is read, so a client that may send one can have many in flight
for as long as a time-out allows. Each user has a limit, and all together have twice as much: no
user can lock out the others. The cluster's own components count for themselves only, so that Leases
are renewed however many users there are.

Upstream's priority and fairness does the same with queues; its levels `exempt`, `system` and
`leader-election` are the components here.
"""

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from podling.controlplane.apiserver.access.authn import MASTERS, User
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
        self._max = {True: config.reads_max, False: config.writes_max}
        self._count = {True: 0, False: 0}
        self._shared = {True: 0, False: 0}
        """Those of `_count` that are not of the cluster's components."""
        self._of_user: Counter[tuple[bool, str]] = Counter()

    @contextmanager
    def admitted(self, verb: str, user: User) -> Iterator[None]:
        """Raises errors.TooManyRequests."""
        reading, shared = verb in READING, not _is_component(user)
        key, most = (reading, user.name), self._max[reading]
        if self._of_user[key] >= most or (shared and self._shared[reading] >= USERS * most):
            raise errors.TooManyRequests()
        self._add(key, shared, 1)
        try:
            yield
        finally:
            self._add(key, shared, -1)
            if not self._of_user[key]:
                del self._of_user[key]

    def _add(self, key: tuple[bool, str], shared: bool, change: int) -> None:
        self._of_user[key] += change
        self._count[key[0]] += change
        self._shared[key[0]] += change * shared

    @property
    def reads(self) -> int:
        return self._count[True]

    @property
    def writes(self) -> int:
        return self._count[False]


def _is_component(user: User) -> bool:
    return bool(user.node_name) or MASTERS in user.groups or user.name.startswith(COMPONENTS)
