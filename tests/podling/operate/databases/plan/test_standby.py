import pytest

from podling.kube.objects.database_roles import Cause, Phase, Standby
from podling.kube.objects.volume_lease import Lease
from podling.kube.objects.volume_state import Request, State
from podling.operate.databases.plan import standby, steps
from podling.operate.databases.plan.standby import Directory, PodState, View
from podling.operate.databases.plan.steps import Act, LeaseChange
from podling.operate.leases.interfaces import Silence
from tests.podling.operate.databases.plan import states
from tests.podling.operate.databases.plan.states import BEHIND, CURRENT, ROLES, changed

EXPIRED = changed(
    View(
        now=1000,
        me=CURRENT,
        owner="node-a",
        roles=ROLES,
        record=states.RECORD,
        lease=Lease(format=1, term="t", grantor="node-b", seconds=7),
        silence=Silence(7.4, has_granted=True),
        unrenewed=7.4,
        files=states.FILES,
        was_queried=True,
        server=states.STANDBY,
    ),
    files={"is_standby": True},
    server={"is_receiving": False},
)
UNFIT = [{"system": "78"}, {"timeline": 1}, {"position": 89}, {"is_standby": False}]
UNEXPIRED = [{"silence": Silence(7.3, has_granted=True)}, {"unrenewed": 7.3}]
FOLLOWING = changed(EXPIRED, unrenewed=0)


def decide(view, **changes):
    return standby.decide(changed(view, **changes))


def test_a_current_standby_begins_a_generation_once_both_leases_have_expired():
    assert decide(EXPIRED, was_queried=False) is Act.QUERY
    step = decide(EXPIRED)
    assert (step.roles.generation, step.roles.phase) == (2, Phase.PROMOTING)
    assert (step.record.state, step.lease) == (State.ARRIVING, LeaseChange.REVOKE)
    assert decide(EXPIRED, silence=Silence(121, has_granted=False)) == step


@pytest.mark.parametrize(
    "changes",
    [
        *UNEXPIRED,
        *({"server": each} for each in UNFIT),
        {"server": None},
        {"silence": Silence(119, has_granted=False)},
        {"me": BEHIND, "roles": {"standby": BEHIND}},
        {"lease": {"grantor": "node-c"}},
        {"directory": Directory.OTHER},
    ],
)
def test_nothing_else_fails_over(changes):
    assert decide(EXPIRED, **changes) is None


def test_a_promotion_follows_the_refusal_the_expiry_and_the_end_of_receiving():
    view = changed(EXPIRED, roles=decide(EXPIRED).roles)
    assert decide(view) is Act.REFUSE
    assert decide(view := changed(view, has_refused=True)) is Act.STOP_RECEIVING
    assert decide(view := changed(view, has_stopped_receiving=True)) is Act.PROMOTE
    for each in (*UNEXPIRED, *({"server": it} for it in (*UNFIT, {"is_receiving": True}))):
        assert decide(view, **each) is None
    assert decide(view, server=None, pod=PodState.ABSENT) is Act.START_POD
    assert decide(view, files={"is_standby": False}) is Act.SUCCEED


def test_a_person_can_promote_a_standby_that_is_behind_but_only_if_the_primary_is_lost():
    behind = changed(FOLLOWING, me=BEHIND, roles={"standby": BEHIND}, server={"position": 1})
    asked = changed(behind, record={"request": Request.RECOVER})
    assert decide(behind, is_owner_a_member=False) is None
    assert decide(asked) is None
    for lost in ({"is_owner_a_member": False}, {"roles": {"is_estranged": True}}):
        assert decide(asked, **lost).roles.takeovers[-1].cause is Cause.RECOVERY


@pytest.mark.parametrize(("cause", "nodes"), [(Cause.FAILOVER, []), (Cause.SWITCHOVER, ["node-a"])])
def test_only_a_primary_that_has_handed_over_becomes_a_standby(cause, nodes):
    begun = steps.takeover(ROLES, states.RECORD, "node-a", cause, 900)
    ended = standby.succeeded(begun.roles, begun.record, 901)
    assert ([each.node for each in ended.roles.standbys], ended.roles.current) == (nodes, None)
    assert ended.record.version.epoch == states.RECORD.version.epoch + 1


def test_a_new_standby_gets_its_pod_only_after_a_whole_base_backup():
    new = Standby("node-b", 2)
    view = changed(FOLLOWING, me=new, roles={"successor": new}, files=None, pod=PodState.ABSENT)
    assert decide(view, directory=Directory.OTHER) is None
    view = changed(view, has_source=True)
    assert decide(view, directory=Directory.OTHER) is Act.MAKE_DIRECTORY
    assert decide(view) is Act.START_BACKUP
    for unfinished in (PodState.ACTIVE, PodState.FAILED):
        assert decide(view, files=states.FILES, backup_pod=unfinished) is None
    view = changed(view, files=states.FILES, backup_pod=PodState.SUCCEEDED)
    assert decide(view) is Act.CONFIGURE
    view = changed(view, files={"is_standby": True})
    assert decide(view) is Act.DELETE_BACKUP_POD
    assert decide(view, backup_pod=PodState.ABSENT) is Act.START_POD


def test_the_pod_follows_the_applications():
    assert decide(FOLLOWING, is_pod_outdated=True) is Act.DELETE_POD
    assert decide(FOLLOWING, unused=2) is None
    assert decide(FOLLOWING, unused=6) is Act.DELETE_POD
    assert decide(FOLLOWING, unused=2, pod=PodState.ABSENT) is None
    assert decide(FOLLOWING, is_leaving=True, pod=PodState.ABSENT) is None
    assert decide(FOLLOWING, slots=("podling_standby_1",)) == steps.DropSlot("podling_standby_1")
