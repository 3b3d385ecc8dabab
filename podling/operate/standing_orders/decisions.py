"""Decides on the leases of volumes that have a standing order. Pure.

A *group* has the PersistentVolumes on one node that are used together, sorted by name. They are
always updated in that order, so of two machines that disagree, one fails at the first volume.
"""

from collections.abc import Collection, Iterable, Sequence
from typing import Final, NamedTuple

from podling.diagnosis import local_volumes
from podling.kube.objects import database_roles, meta, standing_orders, volume_lease, volume_state
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_lease import CLOCK_MARGIN
from podling.kube.objects.volume_state import State
from podling.operate.leases.interfaces import Silence

LEASE_MIN, LEASE_MAX = 7.0, 30.0
UNANSWERED: Final = 10.0
"""The seconds without a renewal by the grantor after which the holder ends a lease."""
PATIENCE: Final = 120.0
"""For how long after its agent's start a grantor does not take over, unless it has granted since.

The holder may be starting too, or have served alone, and needs this time to say so.
"""

type Group = Sequence[Object]


class Terms(NamedTuple):
    """How a group can be taken over."""

    grantor: str
    after: float

    @property
    def seconds(self) -> float:
        """The duration of a lease. A longer one outlasts more trouble with the quorum."""
        return min(max(self.after / 2, LEASE_MIN), LEASE_MAX)


class Holding(NamedTuple):
    """The lease of a volume on the owner's disk."""

    term: str
    is_renewed: bool
    """Whether the grantor still renews it."""


def groups(volumes: Iterable[Object]) -> list[Group]:
    by_name = {meta.name(each): each for each in volumes}
    found = local_volumes.groups(local_volumes.among(by_name.values()))
    return [[by_name[name] for name in sorted(each.name for each in group)] for group in found]


def terms(group: Group, replicas: Collection[str]) -> Terms | None:
    """Return how a group can be taken over, or None if it cannot be now.

    `replicas` has the names that the nodes of the machines with a replica have or would have.
    """
    names, holders = {*map(meta.name, group)}, set()
    for volume in group:
        record, roles = volume_state.of(volume), database_roles.of(volume)
        if record is None or record.state is not State.OPEN or record.request or record.target:
            return None
        if not record.is_copied or not names.issuperset(record.together):
            return None
        if not standing_orders.of(volume).seconds or (roles and roles.standbys):
            return None
        holders.add(record.holder)
    nodes = {volume_state.owner(group[0]), *holders}
    if len(replicas) < standing_orders.MACHINES_MIN or len(nodes) != 2 or nodes - {*replicas}:
        return None
    return Terms(holders.pop(), max(standing_orders.of(each).seconds for each in group))


def fits(volume: Object, wanted: Terms | None) -> bool:
    """Return whether the volume's record has a lease on these terms."""
    lease = volume_lease.of(volume)
    if wanted is None or not standing_orders.has_lease(volume):
        return False
    return (lease.grantor, lease.seconds) == (wanted.grantor, wanted.seconds)


def must_end(
    group: Group, volume: Object, wanted: Terms | None, held: Holding | None, *, node_runs: bool
) -> bool:
    """Return whether the owner is to end a volume's lease."""
    records = [*filter(None, map(volume_state.of, group))]
    if not standing_orders.has_lease(volume) or any(e.state is State.ARRIVING for e in records):
        return False
    if not node_runs:  # Only a shutdown, whose final copy may fail, ends a lease then.
        is_revoked = any(map(standing_orders.is_forfeited, group))
        return not is_revoked and (wanted is None or any(each.failure for each in records))
    lease = volume_lease.of(volume)
    return lease.is_revoked or not fits(volume, wanted) or held != Holding(lease.term, True)


def quiet(silences: Iterable[Silence], unchanged: Iterable[float]) -> float:
    """Return for how long no lease of a group has been renewed, as far as its grantor knows.

    `unchanged` has the seconds for which it has seen each record without a renewal by the quorum.
    """
    return min(*(each.seconds for each in silences), *unchanged)


def is_lost(wanted: Terms, silences: Sequence[Silence], unchanged: Iterable[float]) -> bool:
    if any(not each.has_granted and each.seconds < PATIENCE for each in silences):
        return False
    return quiet(silences, unchanged) >= max(wanted.after, wanted.seconds * CLOCK_MARGIN)
