"""Decides what a volume's fresh record means for the lease on this machine's disk. Pure."""

import enum

from msgspec.structs import replace

from podling.kube.objects import database_roles, own_volumes, volume_lease, volume_state
from podling.kube.objects.database_roles import Phase, Stage
from podling.kube.objects.meta import Object


class Verdict(enum.Enum):
    STANDS = enum.auto()
    """The record has the lease, and the quorum may renew it."""
    CONTESTED = enum.auto()
    """The volume is still here, but another machine may be taking it over."""
    VOID = enum.auto()
    """The volume is here to stay, and its record does not have the lease."""
    LOST = enum.auto()
    """The volume is on another node, or gone."""


def judge(volume: Object | None, folder: str, term: str) -> Verdict:
    if volume is None or volume_state.owner(volume) != own_volumes.node_of(folder):
        return Verdict.LOST
    lease = volume_lease.of(volume)
    if lease.is_revoked:
        return Verdict.CONTESTED
    if term and lease.term == term:
        return Verdict.STANDS
    record, roles = volume_state.of(volume), database_roles.of(volume)
    is_leaving = record is not None and record.state is volume_state.State.ARRIVING
    is_serving = roles is None or roles.phase is Phase.SERVING
    return Verdict.VOID if is_serving and not is_leaving else Verdict.CONTESTED


def renewed(volume: Object) -> Object:
    lease = volume_lease.of(volume)
    return volume_lease.recorded(volume, replace(lease, renewals=lease.renewals + 1))


def without_current_standby(volume: Object) -> Object:
    """Return the PersistentVolume of a database that has served alone, or any other unchanged."""
    roles = database_roles.of(volume)
    if roles is None or roles.current is None:
        return volume
    standby = replace(roles.current, stage=Stage.FOLLOWING)
    return database_roles.recorded(volume, replace(roles, standby=standby, phase=Phase.SERVING))
