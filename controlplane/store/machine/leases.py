"""Leases, whose keys are deleted together unless the lease is renewed (etcd:
server/lease/lessor.go).

The existence of leases, their TTLs and their attached keys are replicated: grants, renewals and
revocations are commands in the log. The deadline is not replicated. Each member counts from when it
applied the grant or the last renewal, which is never earlier than the time promised to the client.
Only the leader acts on a deadline, by proposing a revocation, so a lease ends on all members at the
same revision.

A renewal may get into the log ahead of a revocation that the leader proposed without knowing of it,
and must still count. So the revocation names the lease's number of renewals when it expired, and
has no effect if that has changed. A new leader gives every lease its full TTL again, because
clients could not renew while there was no leader. (etcd's experimental lease checkpoints, which
preserve the remaining time, are not implemented.)

For example, a lease of 5 s granted at time 100 ends at 105. Renewed at 103, it ends at 108;
`expired(106)` then finds that the check scheduled at 100 is outdated and schedules one for 108. At
108.5 the lease is returned, and again a second later if it has not been revoked.
"""

import heapq
from collections.abc import Iterable, Iterator

from podling.controlplane.store import errors
from podling.controlplane.store.key_values import Event

#: Largest time-to-live, in seconds (etcd's MaxLeaseTTL).
MAX_TTL = 9_000_000_000

#: Seconds until an expired lease that still exists is returned again.
RETRY = 1.0

SLACK = 1000
"""Number of checks of deleted leases that may stay in the heap before it is rebuilt."""


class Lease:
    """One lease. `ttl` and `deadline` are in seconds, the latter on this member's clock."""

    __slots__ = ("deadline", "id", "keys", "renewals", "ttl")

    def __init__(self, lease_id: int, ttl: int, deadline: float) -> None:
        self.id = lease_id
        self.ttl = ttl
        self.deadline = deadline
        self.keys: set[bytes] = set()
        self.renewals = 0
        """Number of renewals since the grant, or since the upgrade to version 2; equal on all
        members.
        """


class Leases:
    """All leases of a store. `now` is always seconds of one monotonic clock."""

    def __init__(self) -> None:
        self._leases: dict[int, Lease] = {}
        self._checks: list[tuple[float, int]] = []
        """A heap of (check time, lease ID), with at least one entry per lease, no later than its
        deadline.
        """

    def __contains__(self, lease_id: object) -> bool:
        return lease_id in self._leases

    def __len__(self) -> int:
        return len(self._leases)

    def __iter__(self) -> Iterator[Lease]:
        return iter(self._leases.values())

    def get(self, lease_id: int) -> Lease | None:
        return self._leases.get(lease_id)

    def grant(self, lease_id: int, ttl: int, now: float) -> Lease:
        """Create a lease. Raises LeaseExists, LeaseTTLTooLarge, or LeaseNotFound for the ID 0."""
        if not lease_id:
            raise errors.LeaseNotFound
        if ttl > MAX_TTL:
            raise errors.LeaseTTLTooLarge
        if lease_id in self._leases:
            raise errors.LeaseExists
        lease = self._leases[lease_id] = Lease(lease_id, ttl, now + ttl)
        heapq.heappush(self._checks, (lease.deadline, lease_id))
        return lease

    def revoke(self, lease_id: int) -> list[bytes]:
        """Delete a lease, and return its keys, sorted, for deletion. Raises LeaseNotFound."""
        lease = self._leases.pop(lease_id, None)
        if lease is None:
            raise errors.LeaseNotFound
        if len(self._checks) > 2 * len(self._leases) + SLACK:
            self._checks = [(each.deadline, each.id) for each in self._leases.values()]
            heapq.heapify(self._checks)
        return sorted(lease.keys)

    def renew(self, lease_id: int, now: float) -> int:
        """Start the lease's time again; return its time-to-live. Raises LeaseNotFound."""
        lease = self._leases.get(lease_id)
        if lease is None:
            raise errors.LeaseNotFound
        lease.deadline = now + lease.ttl
        lease.renewals += 1
        return lease.ttl

    def reset_renewals(self) -> None:
        """Reset all renewal counts, so that every member counts from the same point."""
        for lease in self._leases.values():
            lease.renewals = 0

    def renew_all(self, now: float) -> None:
        """Give every lease its full TTL again, because this member has become the leader."""
        for lease in self._leases.values():
            lease.deadline = now + lease.ttl

    def follow(self, events: Iterable[Event]) -> None:
        """Attach and detach the keys that a transaction changed."""
        for kv, previous, _ in events:
            if previous is not None and previous.lease and previous.lease != kv.lease:
                self._detach(previous.lease, previous.key)
            if kv.lease:
                self.attach(kv.lease, kv.key)

    def attach(self, lease_id: int, key: bytes) -> None:
        lease = self._leases.get(lease_id)
        if lease is not None:
            lease.keys.add(key)

    def remaining(self, lease_id: int, now: float) -> int:
        """Return the seconds left, truncated as in etcd; 0 if expired. Raises LeaseNotFound."""
        lease = self._leases.get(lease_id)
        if lease is None:
            raise errors.LeaseNotFound
        return max(0, int(lease.deadline - now))

    def by_deadline(self) -> list[Lease]:
        """Return all leases, the earliest deadline first."""
        return sorted(self._leases.values(), key=lambda lease: (lease.deadline, lease.id))

    def expired(self, now: float, limit: int) -> list[int]:
        """Return up to `limit` expired leases. One that is not revoked is returned again after
        `RETRY` s.
        """
        due: list[int] = []
        while self._checks and self._checks[0][0] <= now and len(due) < limit:
            _, lease_id = heapq.heappop(self._checks)
            lease = self._leases.get(lease_id)
            if lease is None:
                continue
            if lease.deadline > now:
                heapq.heappush(self._checks, (lease.deadline, lease_id))
            else:
                due.append(lease_id)
                heapq.heappush(self._checks, (now + RETRY, lease_id))
        return due

    def _detach(self, lease_id: int, key: bytes) -> None:
        lease = self._leases.get(lease_id)
        if lease is not None:
            lease.keys.discard(key)
