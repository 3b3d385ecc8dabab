"""The rules for the cases that the simulation does not model."""

import pytest
from msgspec.structs import replace

from podling.kube.objects.database_roles import Cause, Phase, Stage, Standby
from podling.kube.objects.volume_state import Request, State
from podling.operate.databases.plan import primary, steps
from podling.operate.databases.plan.health import Follower
from podling.operate.databases.plan.observations import Control, Report, Stream
from podling.operate.databases.plan.primary import View
from podling.operate.databases.plan.steps import Act, LeaseChange, Record
from tests.podling.operate.databases.plan import states
from tests.podling.operate.databases.plan.states import BEHIND, NAME, ROLES, STANDBY, changed

REPORT = Report(is_whole=True, server=STANDBY)
GUARDED = View(
    now=1000,
    node="node-a",
    roles=ROLES,
    record=states.RECORD,
    members=frozenset({"node-a", "node-b", "node-c"}),
    grantor="node-b",
    is_fenced=True,
    files=states.FILES,
    server=states.PRIMARY,
    followers={1: Follower(REPORT, is_following=True)},
)
ALONE = changed(
    GUARDED,
    roles={"standby": BEHIND, "replaces_copies": False},
    grantor="",
    is_fenced=False,
    files={"awaited": ""},
    server={"awaited": "", "streams": {}},
    followers={1: Follower(trouble=20, silence=20)},
    candidates=("node-b", "node-c"),
)


def decide(view, **changes):
    return primary.decide(changed(view, **changes))


def reporting(**fields):
    return {1: Follower(replace(REPORT, **fields), is_following=True)}


ESTRANGEMENTS = [
    {"files": {"control": Control("78", False, 80)}},
    {"server": {"position": 89}},
    {"server": {"timeline": 1}},
    {"followers": reporting(server=replace(STANDBY, replayed=101))},
]


def test_nothing_is_done_while_all_is_well_or_the_server_is_only_busy_or_down():
    assert decide(GUARDED) is None
    assert decide(GUARDED, server=None) is None
    assert decide(GUARDED, server=None, down_seconds=3600) is None


@pytest.mark.parametrize(
    "changes",
    [
        {"is_wanted": False},
        {"obstacle": "several pods use its volume"},
        {"server": {"obstacle": "it has tablespaces"}},
        {"files": {"awaited": ""}},
        {"is_fenced": False},
        {"grantor": ""},
        {"members": frozenset({"node-a", "node-c"})},
        {"record": {"state": State.UNFIT}},
        {"followers": {1: Follower(trouble=4)}},
        {"followers": reporting(is_leaving=True)},
        {"followers": reporting(failure="its directory is gone")},
        {"is_evicted": True, "has_unlogged_tables": True},
        {"is_evicted": True, "followers": reporting(is_cordoned=True)},
        {"record": {"request": Request.MOVE, "destination": "node-c"}},
        *ESTRANGEMENTS,
    ],
)
def test_the_record_drops_a_standby_before_anything_else_is_done(changes):
    dropped = replace(ROLES, standby=replace(BEHIND, current_until=1000))
    assert decide(GUARDED, **changes) == Record(dropped, lease=LeaseChange.END)


@pytest.mark.parametrize("changes", ESTRANGEMENTS)
def test_an_emptied_or_outdated_primary_never_replaces_its_standby(changes):
    roles = decide(ALONE, **changes).roles
    assert (roles.is_estranged, roles.standby, roles.problem) == (True, BEHIND, primary.ESTRANGED)
    # That lasts although the primary's position passes the standby's.
    assert decide(ALONE, roles=roles) is None
    assert decide(ALONE, roles=roles, is_wanted=False).roles.doubted == 1


@pytest.mark.parametrize(
    "changes",
    [
        {"is_evicted": True},
        {"is_leaving": True},
        {"record": {"request": Request.MOVE, "destination": "node-b"}},
        {"record": {"request": Request.EVACUATE}},
    ],
)
def test_a_primary_that_must_go_begins_a_switchover(changes):
    step = decide(GUARDED, **changes)
    assert (step.roles.phase, step.record.state) == (Phase.HANDING_OVER, State.CLOSED)


def test_a_switchover_needs_a_clean_shutdown_that_the_standby_has_received():
    handing = changed(GUARDED, roles={"phase": Phase.HANDING_OVER}, server=None)
    assert decide(handing) is Act.SHUT_DOWN
    assert decide(handing, is_running=False) is Act.SURRENDER
    stopped = changed(handing, is_running=False, has_surrendered=True)
    step = decide(stopped, files={"control": Control("77", True, 99)})
    assert (step.roles.takeovers[-1].cause, step.roles.position) == (Cause.SWITCHOVER, 100)

    ahead = changed(stopped, files={"control": Control("77", True, 100)})
    assert decide(ahead) is None
    for cancelled in (decide(ahead, down_seconds=10), decide(stopped)):
        assert (cancelled.roles.phase, cancelled.roles.current) == (Phase.SERVING, None)
        assert (cancelled.record.state, cancelled.lease) == (State.OPEN, LeaseChange.END)


def test_a_primary_that_cannot_start_on_a_full_disk_gives_way():
    step = decide(GUARDED, server=None, down_seconds=11, free=0)
    assert (step.roles.takeovers[-1].cause, step.lease) == (Cause.FAILOVER, LeaseChange.REVOKE)


def test_a_superseded_primary_serves_again_only_if_its_successor_was_removed():
    step = steps.takeover(ROLES, states.RECORD, "node-a", Cause.FAILOVER, 900)
    superseded = changed(GUARDED, roles=step.roles, record=step.record)
    assert decide(superseded) is None
    back = decide(superseded, members=frozenset({"node-a", "node-c"}))
    assert (back.roles.standbys, back.roles.takeovers, back.record.state) == ((), (), State.OPEN)


def test_a_lost_standby_stays_in_the_record_while_its_successor_is_built_elsewhere():
    assert decide(ALONE, followers={1: Follower(trouble=9, silence=9)}) is None
    assert decide(ALONE, candidates=None) is Act.SURVEY
    assert decide(ALONE, candidates=("node-b",)) is None
    assert decide(ALONE) == steps.Prepare("podling_standby_2")
    roles = decide(ALONE, server={"slots": {NAME: True, "podling_standby_2": True}}).roles
    assert (roles.standby, roles.successor, roles.doubted) == (BEHIND, Standby("node-c", 2), 0)


def test_a_standby_that_runs_but_does_not_follow_is_kept_for_the_user():
    prepared = changed(ALONE, server={"slots": {NAME: True, "podling_standby_2": True}})
    assert decide(prepared, followers={1: Follower(REPORT, trouble=61)}).roles.doubted == 1


def test_a_standby_that_can_never_follow_makes_way_on_its_own_node_if_there_is_no_other():
    prepared = changed(ALONE, server={"slots": {NAME: False, "podling_standby_2": True}})
    hopeless = changed(prepared, followers={1: Follower(REPORT, trouble=5, has_slot=False)})
    assert decide(hopeless).roles.standbys == (BEHIND, Standby("node-c", 2))
    assert decide(hopeless, candidates=("node-b",)).roles.standbys == (Standby("node-b", 2),)


def test_a_lost_standbys_slot_never_fills_the_disk():
    assert decide(ALONE, candidates=(), free=100 << 20) == steps.DropSlot(NAME)


def test_a_successor_with_other_programs_is_rejected_with_the_reason():
    successor = Standby("node-b", 1, Stage.FOLLOWING)
    unfit = {1: Follower(REPORT, difference="it lacks the extension vector 1")}
    view = changed(ALONE, roles={"standby": None, "successor": successor}, followers=unfit)
    step = decide(view)
    assert step == steps.Reject("node-b", "node-b: it lacks the extension vector 1")
    roles = decide(view, rejection=step.why).roles
    assert (roles.successor, roles.problem) == (None, step.why)


def test_the_server_waits_only_for_a_standby_that_is_near():
    following = changed(ALONE, followers=reporting(), server={"streams": {NAME: Stream(100, 95)}})
    assert decide(following) == steps.Await(NAME)
    assert decide(following, server={"position": 1 << 30}) is None


def test_a_declined_standby_is_undone_in_an_order_that_never_blocks_commits():
    view = changed(ALONE, is_wanted=False)
    assert decide(view, files={"awaited": NAME}) == steps.Await("")
    view = changed(view, roles=decide(view).roles)
    assert decide(view) == steps.DropSlot(NAME)
    view = changed(view, server={"slots": {}})
    assert decide(view) is Act.WITHDRAW
    assert decide(view, files={"is_prepared": False}) == Record(None)


def test_copies_resume_two_minutes_after_the_standby_was_lost_or_at_once_for_a_shutdown():
    view = changed(ALONE, roles={"replaces_copies": True}, candidates=())
    assert decide(view, now=619) is None
    assert not decide(view, now=621).roles.replaces_copies
    assert not decide(view, now=501, is_leaving=True).roles.replaces_copies


def test_the_record_has_the_position_and_what_weakens_a_commit():
    weak = {"weaknesses": ("fsync=off",)}
    roles = decide(GUARDED, server=weak, has_unlogged_tables=True, is_progress_due=True).roles
    assert (roles.position, roles.weaknesses) == (95, ("fsync=off", "unlogged tables"))
