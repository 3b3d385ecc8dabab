"""The half of the machine that runs on a standby's machine."""

import enum
from dataclasses import dataclass
from typing import Final

from msgspec.structs import replace

from podling.kube.objects import database_roles
from podling.kube.objects.database_roles import Cause, Phase, Roles, Stage, Standby
from podling.kube.objects.volume_lease import CLOCK_MARGIN, Lease
from podling.kube.objects.volume_state import Request, State, Version, VolumeRecord
from podling.operate.databases.plan import steps
from podling.operate.databases.plan.health import why_unfit
from podling.operate.databases.plan.observations import Files, Server
from podling.operate.databases.plan.steps import Act, DropSlot, LeaseChange, Record, Step
from podling.operate.leases.interfaces import Silence

START_SECONDS: Final = 120.0
"""How long a machine that has just started waits for a primary that it has not heard from.

After a restart of the whole cluster, that machine may only be slower.
"""
UNUSED_SECONDS: Final = 5.0


class Directory(enum.Enum):
    OTHER = enum.auto()
    """It is missing, or has data that is not this standby's."""
    HANDED_OVER = enum.auto()
    """It is the former primary's, as the last switchover has left it."""
    OWN = enum.auto()


class PodState(enum.Enum):
    ABSENT = enum.auto()
    ACTIVE = enum.auto()
    DELETING = enum.auto()
    SUCCEEDED = enum.auto()
    FAILED = enum.auto()


@dataclass(frozen=True, slots=True, kw_only=True)
class View:
    """All that a standby's agent knows."""

    now: float
    me: Standby
    owner: str
    roles: Roles
    record: VolumeRecord
    lease: Lease
    is_owner_a_member: bool = True
    silence: Silence = Silence(0.0, has_granted=False)  # noqa: RUF009
    unrenewed: float = 0.0
    """For how long this agent has seen no renewal by the quorum, while it was running on time."""
    has_refused: bool = False
    directory: Directory = Directory.OWN
    files: Files | None = None
    was_queried: bool = False
    """Whether the server was asked since the last step. `server` is None if it did not answer."""
    server: Server | None = None
    pod: PodState = PodState.ACTIVE
    backup_pod: PodState = PodState.ABSENT
    is_pod_outdated: bool = False
    unused: float = 0.0
    """For how long the application has had no pod with this claim."""
    is_leaving: bool = False
    has_source: bool = False
    is_configured: bool = True
    """Whether the files have the latest `Source`, or there is none."""
    has_stopped_receiving: bool = False
    slots: tuple[str, ...] = ()
    """The slots that the server has kept from its time as a primary, which hold back its log."""


def decide(view: View) -> Step:
    if view.roles.phase is Phase.PROMOTING:
        return _take_over(view) if view.me == view.roles.standby else None
    if cause := _cause(view):
        if not view.was_queried:
            return Act.QUERY
        if view.server and not why_unfit(_expected(view.roles, cause), view.server):
            return steps.takeover(view.roles, view.record, view.owner, cause, view.now)
    return _build(view) or _keep_pod(view) or next(map(DropSlot, view.slots), None)


def _cause(view: View) -> Cause | None:
    roles, record = view.roles, view.record
    if view.me != roles.standby or view.directory is not Directory.OWN or view.is_leaving:
        return None
    if view.me.stage is Stage.CURRENT:
        is_awake = view.silence.has_granted or view.silence.seconds > START_SECONDS
        is_due = view.lease.grantor == view.me.node and is_awake and _have_leases_expired(view)
        return Cause.FAILOVER if is_due else None
    is_lost = not view.is_owner_a_member or record.state is State.UNFIT or roles.is_estranged
    is_asked = record.request is Request.RECOVER and record.state is not State.ARRIVING
    is_best = database_roles.recovers_from_standby(roles, record)
    return Cause.RECOVERY if is_asked and is_lost and is_best else None


def _have_leases_expired(view: View) -> bool:
    return min(view.silence.seconds, view.unrenewed) >= view.lease.seconds * CLOCK_MARGIN


def _expected(roles: Roles, cause: Cause) -> Roles:
    """A person who asks for a recovery has accepted that the standby is behind."""
    return replace(roles, timeline=0, position=0) if cause is Cause.RECOVERY else roles


def _take_over(view: View) -> Step:
    roles, files = view.roles, view.files
    cause = roles.takeovers[-1].cause
    if view.lease.term and not view.has_refused:
        return Act.REFUSE
    # In a switchover, the primary has given up its lease before it wrote the record.
    if view.lease.term and cause is not Cause.SWITCHOVER and not _have_leases_expired(view):
        return None
    if files is None or files.control.system != roles.system:
        return None
    if not files.is_standby:
        return Act.SUCCEED
    if not view.has_stopped_receiving:
        return Act.STOP_RECEIVING
    if not view.was_queried:
        return Act.QUERY
    if view.server is None:
        return _keep_pod(view)
    is_fit = not (view.server.is_receiving or why_unfit(_expected(roles, cause), view.server))
    return Act.PROMOTE if is_fit else None


def former_primary(roles: Roles) -> Standby | None:
    """Return the standby that the old primary becomes, if the takeover is a switchover."""
    last = roles.takeovers[-1]
    if last.cause is not Cause.SWITCHOVER:
        return None
    return Standby(last.former, roles.numbers + 1, Stage.FOLLOWING, last.time)


def succeeded(roles: Roles, record: VolumeRecord, now: float) -> Record:
    """Return the records with which the promoted server's directory becomes the volume."""
    former = former_primary(roles)
    is_recovery = roles.takeovers[-1].cause is Cause.RECOVERY
    return Record(
        replace(
            roles,
            phase=Phase.SERVING,
            timeline=0,
            position=0 if is_recovery else roles.position,
            standby=former,
            successor=None,
            numbers=former.number if former else roles.numbers,
            is_estranged=False,
            problem="",
            lag=0,
        ),
        replace(
            steps.without_request(steps.reopened(record)),
            version=Version(record.version.epoch + 1, record.version.serial),
            holder="",
            moment=0.0,
            handed_over=None,
            arrived=now,
            problem="",
        ),
        LeaseChange.END,
    )


def _build(view: View) -> Step:
    if view.directory is Directory.HANDED_OVER:
        return Act.DEMOTE
    is_new = view.me.stage is Stage.BUILDING and view.has_source and not view.is_leaving
    if view.directory is Directory.OTHER:
        return Act.MAKE_DIRECTORY if is_new else None
    if view.files and view.files.is_standby:
        if view.backup_pod not in (PodState.ABSENT, PodState.DELETING):
            return Act.DELETE_BACKUP_POD
        return None if view.is_configured else Act.CONFIGURE
    if is_new and view.backup_pod is PodState.SUCCEEDED:
        return Act.CONFIGURE
    return Act.START_BACKUP if is_new and view.backup_pod is PodState.ABSENT else None


def _keep_pod(view: View) -> Step:
    if view.pod is PodState.DELETING:
        return None
    if view.pod is PodState.ABSENT:
        is_whole = view.directory is Directory.OWN and view.files and view.files.is_standby
        return Act.START_POD if is_whole and not (view.unused or view.is_leaving) else None
    is_over = view.pod is not PodState.ACTIVE or view.unused > UNUSED_SECONDS
    return Act.DELETE_POD if is_over or view.is_pod_outdated else None
