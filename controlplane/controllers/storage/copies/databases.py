"""Decides what the controller does about the volumes of databases with standbys. Pure.

The machines' agents decide the roles (`podling.operate.databases`), since a failover must not wait
for a controller. The controller only creates the record, stands back, and removes old standbys.
"""

import enum
from typing import Final

from msgspec.structs import replace

from podling.controlplane.controllers.storage.copies.groups import Group
from podling.kube.objects import conditions, database_roles, meta, volume_retention, volume_state
from podling.kube.objects.database_roles import Phase, Roles, StandbyMark
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_state import Request, State

NO_REPLICA: Final = "its machine has no replica of the control plane"


class Fate(enum.Enum):
    KEEP = enum.auto()
    SET_ASIDE = enum.auto()
    DELETE = enum.auto()


def enrolled(volume: Object, claim: Object, *, has_replica: bool) -> Object | None:
    """Return the PersistentVolume with the roles that it lacks, or None if it needs no change.

    A void record is replaced even if no standby is wanted, so that the server stops waiting for it.
    """
    record, roles = volume_state.of(volume), database_roles.of(volume)
    is_due = database_roles.is_wanted(claim) or database_roles.ANNOTATION in meta.labels(volume)
    if record is None or not is_due:
        return None
    wanted = roles or Roles(format=database_roles.FORMAT, identity=record.identity)
    if not has_replica:
        wanted = replace(wanted, obstacle=NO_REPLICA, replaces_copies=False)
    return None if wanted == roles else database_roles.recorded(volume, wanted)


def is_left_to_agents(volume: Object, group: Group, owner: Object) -> bool:
    """Return whether the agents have the next step. `owner` is the Node that has the volume.

    For a move that cannot be a switchover, they give up the standby, which ends this.
    """
    record, roles = volume_state.of(volume), database_roles.of(volume)
    if record is None or roles is None or not roles.standbys:
        return False
    if roles.phase is not Phase.SERVING:
        return True
    if group.request is Request.RECOVER:
        is_lost = not group.is_member or record.state is State.UNFIT or roles.is_estranged
        is_there = roles.standby is not None and roles.standby.node in group.hosts
        return is_lost and is_there and database_roles.recovers_from_standby(roles, record)
    if group.request is Request.FINAL_SYNC or record.state is not State.OPEN or roles.is_estranged:
        return False
    is_moving = bool(group.request or group.blocked_pods)
    return is_moving and group.is_member and conditions.status_of(owner, "Ready") == "True"


def needs_no_copy(volume: Object) -> bool:
    record, roles = volume_state.of(volume), database_roles.of(volume)
    return bool(record and roles and roles.current and not (record.is_copied or record.holder))


def has_standby_on(node: str, volume: Object) -> bool:
    roles = database_roles.of(volume)
    return roles is not None and any(each.node == node for each in roles.standbys)


def fate(found: StandbyMark, volume: Object, cluster: int) -> Fate:
    """Decide on the directory of a standby that the volume's record no longer names."""
    record, roles = volume_state.of(volume), database_roles.of(volume)
    if found.cluster != cluster or (record and record.identity != found.identity):
        return Fate.SET_ASIDE  # A restore may have taken the volume back to older data.
    if roles and roles.doubted == found.number:
        return Fate.SET_ASIDE
    if not volume or volume.get("status", {}).get("phase") == "Released":
        return Fate.KEEP if volume and volume_retention.is_retained(volume) else Fate.DELETE
    has_successor = bool((roles and roles.current) or (record and record.holder))
    wants_none = record is not None and roles is None and not record.is_copied
    return Fate.DELETE if has_successor or wants_none else Fate.KEEP
