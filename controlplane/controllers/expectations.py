"""Tracks the creates and deletes that a controller has sent but its cache does not show yet. Pure.

Without this, a controller that reads a cache from before its own writes would create too many
objects. For one owner, with `create a`, `create b` and `delete c` expected:

    cache shows a             b, c pending
    cache shows c deleting    b pending
    cache loses b             none: it was created, and deleted by another client

An expectation whose event was lost in a relist expires after `timeout` seconds.

Source: client-go's UIDTrackingControllerExpectations. Here names are chosen before the create, so
that an event that arrives before the response is recognized.
"""

from dataclasses import dataclass, field

from podling.kube.objects import meta
from podling.kube.objects.meta import Object

TIMEOUT = 30.0


@dataclass(slots=True)
class _Pending:
    creates: dict[str, float] = field(default_factory=dict)
    """The time at which each expected create expires, by the object's key."""
    deletes: dict[str, float] = field(default_factory=dict)


class Expectations:
    """The pending creates and deletes of each owner. All times are on one monotonic clock."""

    def __init__(self, timeout: float = TIMEOUT) -> None:
        self._timeout = timeout
        self._pending: dict[str, _Pending] = {}
        self._owners: dict[str, str] = {}
        """The owner of each expected object, by the object's key."""

    def expect_create(self, owner: str, key: str, now: float) -> None:
        """Expect an object to appear. Call this before sending the create."""
        self._of(owner).creates[key] = now + self._timeout
        self._owners[key] = owner

    def expect_delete(self, owner: str, key: str, now: float) -> None:
        """Expect an object to be deleted. Call this before sending the delete."""
        self._of(owner).deletes[key] = now + self._timeout
        self._owners[key] = owner

    def expects(self, key: str) -> bool:
        return key in self._owners

    def give_up(self, key: str) -> None:
        """Drop the expectation for an object whose write failed."""
        if (owner := self._owners.pop(key, None)) is not None:
            pending = self._of(owner)
            pending.creates.pop(key, None)
            pending.deletes.pop(key, None)

    def observe(self, key: str, obj: Object | None) -> None:
        """Record the state in which the cache now shows an object; None if it is gone."""
        owner = self._owners.get(key)
        if owner is None:
            return
        pending = self._of(owner)
        pending.creates.pop(key, None)
        if obj is None or meta.is_deleting(obj):
            pending.deletes.pop(key, None)
        if key not in pending.deletes:
            del self._owners[key]

    def pending(self, owner: str, now: float) -> float:
        """Return 0 if the cache shows all writes for `owner`, or else the seconds until one
        expires.

        The owner must be reconciled again then, because no event will come for a lost write.
        """
        pending = self._pending.get(owner)
        if pending is None:
            return 0.0
        for waiting in (pending.creates, pending.deletes):
            for key in [key for key, deadline in waiting.items() if deadline <= now]:
                del waiting[key]
                self._owners.pop(key, None)
        deadlines = (*pending.creates.values(), *pending.deletes.values())
        if deadlines:
            return min(deadlines) - now
        del self._pending[owner]
        return 0.0

    def forget(self, owner: str) -> None:
        """Drop all expectations of a deleted owner."""
        pending = self._pending.pop(owner, None)
        if pending is not None:
            for key in (*pending.creates, *pending.deletes):
                self._owners.pop(key, None)

    def _of(self, owner: str) -> _Pending:
        return self._pending.setdefault(owner, _Pending())
