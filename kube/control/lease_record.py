"""Decides from an observed Lease whether a candidate may take it. Pure.

Clocks of different machines are never compared. A candidate notes, on its own clock, when it last
saw the record change. The holder counts as dead only if the record has not changed for the whole
lease duration (the rule of client-go's leaderelection).

    candidate b reads: holder a, renewed 10:00:00, duration 3 s     seen at  7.0   wait
                       the same                                     seen at  9.5   wait (2.5 < 3)
                       the same                                     seen at 10.1   take (3.1 > 3)
"""

import math
from dataclasses import dataclass, field
from typing import Any, Final

from podling.kube.objects import meta, timestamps
from podling.kube.objects.meta import Object

RELEASED_DURATION: Final = 1
"""The duration, in seconds, written into a released Lease; the shortest that is valid."""


@dataclass(slots=True)
class Observed:
    """A Lease as one candidate last saw it, and when it last changed."""

    lease: Object | None = None
    """The Lease, or None if it has not been read yet or does not exist."""
    changed: float = field(default=0.0)
    """Time at which the current record was first seen, in seconds on the candidate's monotonic
    clock.
    """

    def see(self, lease: Object | None, now: float) -> None:
        if _record(lease) != _record(self.lease):
            self.changed = now
        self.lease = lease

    @property
    def holder(self) -> str:
        return _holder(self.lease)

    def may_take(self, identity: str, now: float) -> bool:
        """Whether `identity` may write itself into the record as it was last seen."""
        if not self.holder or self.holder == identity:
            return True
        return now > self.expires

    @property
    def expires(self) -> float:
        """The time at which the holder counts as dead unless the record changes first."""
        duration: float = _record(self.lease).get("leaseDurationSeconds") or 0
        return self.changed + duration


def claimed(lease: Object, identity: str, duration: float, wall_now: float) -> Object:
    """Return `lease` as acquired or renewed by `identity`. A Lease without a spec counts as
    free.
    """
    old = _record(lease)
    now = timestamps.format_micro_time(wall_now)
    mine = old.get("holderIdentity") == identity
    transitions = int(old.get("leaseTransitions") or 0)
    spec = {
        **old,
        "holderIdentity": identity,
        "leaseDurationSeconds": max(1, math.ceil(duration)),
        "acquireTime": old.get("acquireTime", now) if mine else now,
        "renewTime": now,
        # The first holder does not count as a transition.
        "leaseTransitions": transitions if mine or not old else transitions + 1,
    }
    return {**lease, "spec": spec}


def released(lease: Object, wall_now: float) -> Object:
    """Return `lease` as released by its holder, so that another candidate can take it
    immediately.
    """
    now = timestamps.format_micro_time(wall_now)
    spec = {
        **_record(lease),
        "holderIdentity": "",
        "leaseDurationSeconds": RELEASED_DURATION,
        "renewTime": now,
        "acquireTime": now,
    }
    return {**lease, "spec": spec}


def new_lease(namespace: str, name: str) -> Object:
    """A Lease that has had no holder yet."""
    return {
        "apiVersion": "coordination.k8s.io/v1",
        "kind": "Lease",
        "metadata": {"name": name, "namespace": namespace},
    }


def _record(lease: Object | None) -> dict[str, Any]:
    return (lease or {}).get("spec") or {}


def _holder(lease: Object | None) -> str:
    return str(_record(lease).get("holderIdentity") or "")


def is_stored(lease: Object | None) -> bool:
    """Whether the Lease exists on the API server."""
    return lease is not None and bool(meta.resource_version(lease))
