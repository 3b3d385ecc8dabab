"""The half of the machine that runs on the primary's machine."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from msgspec.structs import replace

from podling.kube.objects.database_roles import Cause, Phase, Roles, Stage, Standby
from podling.kube.objects.volume_state import Request, State, VolumeRecord
from podling.operate.databases.plan import steps
from podling.operate.databases.plan.health import Follower, is_estranged, why_unfit
from podling.operate.databases.plan.observations import Files, Server
from podling.operate.databases.plan.steps import (
    Act,
    Await,
    Confirm,
    DropSlot,
    LeaseChange,
    Prepare,
    Record,
    Reject,
    Step,
)

LOST_SECONDS: Final = 4.0
"""For how long commits wait for a standby that does not follow."""
COPIES_SECONDS: Final = 120.0
"""The time without a current standby after which the volume is copied again."""
HANDOVER_SECONDS: Final = 10.0
"""How long a stopped primary waits for its standby to confirm the last of its log."""
FULL_SECONDS: Final = 10.0
NEAR_BYTES: Final = 16 << 20
"""The lag below which the server begins to wait, so that catching up does not delay commits."""
ROOM_BYTES: Final = 256 << 20
UNLOGGED: Final = "unlogged tables"
ESTRANGED: Final = (
    "the primary's directory has another or an older database than its standby. To go on with the "
    "standby's, use `podling volume recover`. To keep the primary's, remove the annotation "
    "podling.io/placement from the PersistentVolume"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class View:
    """All that the primary's agent knows. The standbys were asked before the server."""

    now: float
    node: str
    roles: Roles
    record: VolumeRecord
    members: frozenset[str]
    is_wanted: bool = True
    obstacle: str = ""
    """Why the cluster or the pod rules out a standby, or ""."""
    grantor: str = ""
    """The grantor of the recorded lease, or ""."""
    is_fenced: bool = False
    """Whether this machine subjects the server to a lease."""
    files: Files | None = None
    server: Server | None = None
    is_running: bool = True
    """Whether any process still uses the directory."""
    down_seconds: float = 0.0
    """For how long the server has not been serving."""
    free: int = 1 << 40
    has_unlogged_tables: bool = False
    followers: Mapping[int, Follower] = field(default_factory=dict)
    confirmed: tuple[str, int] | None = None
    """The result of the last `Confirm`, unless the setting has been changed since."""
    candidates: tuple[str, ...] | None = None
    """The result of a recent `SURVEY`, best first."""
    rejection: str = ""
    """Why the last standby has failed, or why no node can take one."""
    is_evicted: bool = False
    is_leaving: bool = False
    """Whether `podling down` is about to stop this machine."""
    has_surrendered: bool = False
    is_progress_due: bool = False

    @property
    def is_moving(self) -> bool:
        return self.is_evicted or self.record.request in (Request.MOVE, Request.EVACUATE)

    @property
    def why_not(self) -> str:
        """Why the server can have no standby. A server that does not answer keeps its verdict."""
        if known := self.obstacle or (self.files.obstacle if self.files else ""):
            return known
        return self.server.obstacle if self.server else self.roles.obstacle


def decide(view: View) -> Step:
    roles = view.roles
    if roles.phase is Phase.PROMOTING:
        return _after_takeover(view)
    if roles.phase is Phase.HANDING_OVER:
        return _hand_over(view)
    if roles.current:
        return _with_current(view, roles.current)
    if view.is_fenced and roles.standbys:
        # An earlier write may still land, and this one rules that out.
        return Record(roles, lease=LeaseChange.END)
    return _without_current(view)


def _after_takeover(view: View) -> Step:
    """Serve again only if a person has removed the machine that was taking over."""
    roles = view.roles
    if roles.standby and roles.standby.node in view.members:
        return None
    alone = replace(roles, phase=Phase.SERVING, standby=None, takeovers=roles.takeovers[:-1])
    return Record(alone, steps.reopened(view.record), LeaseChange.END)


def _with_current(view: View, current: Standby) -> Step:
    roles, record, follower = view.roles, view.record, view.followers[current.number]
    if not _stays_current(view, current, follower):
        return Record(dropped(roles, view.now), lease=LeaseChange.END)
    if view.down_seconds > FULL_SECONDS and view.free < NEAR_BYTES and follower.report:
        return steps.takeover(roles, record, view.node, Cause.FAILOVER, view.now)
    if view.is_moving or view.is_leaving:
        is_open = follower.report is not None and not follower.report.is_cordoned
        if view.has_unlogged_tables or not is_open or record.destination not in ("", current.node):
            return Record(dropped(roles, view.now), lease=LeaseChange.END)
        closed = replace(record, state=State.CLOSED, target=current.node, since=view.now)
        return Record(replace(roles, phase=Phase.HANDING_OVER), closed)
    if record.holder and not record.is_copied:
        return Record(roles, replace(record, holder="", moment=0.0, problem=""))
    return _tidy_slots(view) or _describe(view)


def _stays_current(view: View, current: Standby, follower: Follower) -> bool:
    files, report = view.files, follower.report
    return (
        view.is_wanted
        and not view.why_not
        and view.record.state is State.OPEN
        and view.is_fenced
        and view.grantor == current.node
        and current.node in view.members
        and (files is None or files.awaited == current.name)
        and not is_estranged(view.roles, files, view.server, follower)
        and follower.trouble < LOST_SECONDS
        and not (report and (report.is_leaving or report.failure))
    )


def dropped(roles: Roles, now: float) -> Roles:
    """Return the roles with no current standby. The server still waits, so it has all until now."""
    assert roles.standby is not None
    standby = replace(roles.standby, stage=Stage.FOLLOWING, current_until=now)
    return replace(roles, phase=Phase.SERVING, standby=standby)


def _hand_over(view: View) -> Step:
    roles, files = view.roles, view.files
    assert roles.standby is not None
    if view.is_running:
        return Act.SHUT_DOWN
    if not view.has_surrendered:
        return Act.SURRENDER  # No server can start after this, so the files are read again.
    report = view.followers[roles.standby.number].report
    is_clean = files is not None and files.control.is_shut_down
    if files and is_clean and report and report.server:
        last = replace(roles, position=files.control.checkpoint + 1)
        if not why_unfit(last, report.server):
            return steps.takeover(last, view.record, view.node, Cause.SWITCHOVER, view.now)
    if is_clean and view.down_seconds < HANDOVER_SECONDS:
        return None
    return Record(dropped(roles, view.now), steps.reopened(view.record), LeaseChange.END)


def _without_current(view: View) -> Step:
    roles, files = view.roles, view.files
    followers = [view.followers[each.number] for each in roles.standbys]
    is_held = roles.is_estranged or any(
        is_estranged(roles, files, view.server, each) for each in followers
    )
    is_moving = view.is_moving and view.record.state is State.OPEN and not is_held
    gives_up = not view.is_wanted or is_moving or (bool(view.why_not) and not is_held)
    is_paused = gives_up or is_held or view.is_leaving or view.record.state is not State.OPEN
    chosen = None if is_paused else _next_current(view)
    if files and files.awaited != (name := chosen.name if chosen else ""):
        return Await(name)
    if gives_up:
        return _give_up(view)
    if is_held:
        return _describe(view, is_estranged=True)
    if chosen and (step := _make_current(view, chosen)):
        return step
    return (None if is_paused else _keep_building(view)) or _tidy_slots(view) or _describe(view)


def _next_current(view: View) -> Standby | None:
    """Return the standby that the server is to wait for, though it is not current yet."""
    for standby in view.roles.standbys:
        follower = view.followers[standby.number]
        if standby.stage is Stage.BUILDING or (follower.report and follower.report.is_leaving):
            continue
        if view.files and view.files.awaited == standby.name:
            if follower.trouble < LOST_SECONDS:
                return standby
        elif view.server and follower.is_following:
            stream = view.server.streams[standby.name]
            if view.server.position - stream.flushed < NEAR_BYTES:
                return standby
    return None


def _make_current(view: View, chosen: Standby) -> Step:
    roles, server, follower = view.roles, view.server, view.followers[chosen.number]
    if not (server and server.awaited == chosen.name and follower.is_following):
        return None
    if view.confirmed is None or view.confirmed[0] != chosen.name:
        return Confirm(chosen.name)
    stream, its = server.streams[chosen.name], follower.report and follower.report.server
    if not (stream.is_awaited and stream.flushed >= view.confirmed[1] and its):
        return None
    roles = replace(roles, system=server.system, timeline=server.timeline, position=stream.replayed)
    if view.grantor or why_unfit(replace(roles, position=0), its):
        return None
    standby = replace(chosen, stage=Stage.CURRENT, current_until=view.now)
    roles = replace(roles, standby=standby, successor=None, replaces_copies=True, problem="", lag=0)
    return Record(roles, lease=LeaseChange.BEGIN)


def _give_up(view: View) -> Step:
    """Do without a standby. Its directory stays until there is a copy or another standby."""
    roles = view.roles
    if roles.standbys:
        doubted = roles.standby.number if roles.standby and roles.is_estranged else roles.doubted
        alone = replace(roles, standby=None, successor=None, replaces_copies=False, doubted=doubted)
        return Record(replace(alone, is_estranged=False))
    if step := _tidy_slots(view):
        return step
    if view.files and view.files.is_prepared and view.server and not view.is_moving:
        return Act.WITHDRAW  # Only now, since its limit keeps a slot from filling the disk.
    is_clean = not (view.files and view.files.is_prepared)
    return Record(None) if is_clean and not (view.is_wanted or roles.doubted) else _describe(view)


def _keep_building(view: View) -> Step:
    roles, server = view.roles, view.server
    if server is None or view.files is None:
        return None
    if roles.successor:
        return _follow_successor(view, roles.successor)
    old = view.followers[roles.standby.number] if roles.standby else None
    if old and not old.is_given_up:
        return None
    if view.candidates is None:
        return Act.SURVEY
    taken = roles.standby.node if roles.standby else ""
    # The only standby makes way on its own node only if it can never follow again.
    nodes = [each for each in view.candidates if each != taken or (old and old.is_hopeless)]
    if not nodes:
        return None
    successor = Standby(min(nodes, key=taken.__eq__), roles.numbers + 1)
    if successor.name not in server.slots:
        return Prepare(successor.name)
    roles = replace(roles, successor=successor, numbers=successor.number, problem="")
    if roles.standby and old and old.is_unexplained:
        roles = replace(roles, doubted=roles.standby.number)
    if successor.node == taken:
        roles = replace(roles, standby=None, replaces_copies=False)
    return Record(replace(roles, system=server.system, directory=view.files.directory))


def _follow_successor(view: View, successor: Standby) -> Step:
    roles, follower = view.roles, view.followers[successor.number]
    if why := follower.why_abandoned:
        if view.rejection != (why := f"{successor.node}: {why}"):
            return Reject(successor.node, why)
        return Record(replace(roles, successor=None, problem=why))
    if successor.stage is Stage.BUILDING and follower.report and follower.report.is_whole:
        return Record(replace(roles, successor=replace(successor, stage=Stage.FOLLOWING)))
    return None


def _tidy_slots(view: View) -> Step:
    """Drop the slots that no standby needs, and those that could fill the disk."""
    if view.server is None:
        return None
    needed = {
        each.name
        for each in view.roles.standbys
        if view.free > ROOM_BYTES or view.followers[each.number].trouble < LOST_SECONDS
    }
    return next((DropSlot(name) for name in view.server.slots if name not in needed), None)


def _describe(view: View, *, is_estranged: bool = False) -> Step:
    """Bring the parts of the record up to date that only inform people and the controller."""
    roles, server = view.roles, view.server
    until = roles.standby.current_until if roles.standby else 0.0
    since = max([until, *(each.time for each in roles.takeovers[-1:])])
    is_recent = abs(view.now - since) < COPIES_SECONDS and not (view.is_leaving or is_estranged)
    problem = ESTRANGED if is_estranged else "" if roles.current or view.why_not else view.rejection
    new = replace(
        roles,
        obstacle=view.why_not,
        is_estranged=is_estranged,
        problem=problem,
        replaces_copies=bool(roles.current or (roles.replaces_copies and is_recent)),
    )
    if server and not is_estranged:
        unlogged = [UNLOGGED] if view.has_unlogged_tables else []
        new = replace(new, weaknesses=(*server.weaknesses, *unlogged))
        if view.is_progress_due and roles.standby:
            new = _with_progress(new, roles.standby, server)
    return None if new == roles else Record(new)


def _with_progress(roles: Roles, standby: Standby, server: Server) -> Roles:
    if (stream := server.streams.get(standby.name)) is None:
        return replace(roles, lag=max(server.position - roles.position, 0))
    position = max(stream.replayed, roles.position)
    return replace(roles, position=position, lag=max(server.position - stream.flushed, 0))
