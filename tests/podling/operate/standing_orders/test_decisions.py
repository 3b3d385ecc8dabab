"""A volume is fenced only while it can be taken over, and taken over only once it is fenced."""

import pytest

from podling.kube.objects import database_roles, standing_orders, volume_lease
from podling.kube.objects.database_roles import Roles, Standby
from podling.kube.objects.volume_lease import Lease
from podling.kube.objects.volume_state import Request, State
from podling.operate.leases.interfaces import Silence
from podling.operate.standing_orders import decisions
from podling.operate.standing_orders.decisions import Holding, Terms
from tests.podling.diagnosis.placed_volumes import volume

REPLICAS = "node-a", "node-b", "node-c"
TERMS = Terms("node-a", 60.0)
LEASE = Lease(format=1, term="order-1", grantor="node-a", seconds=30.0)
HELD = Holding(LEASE.term, is_renewed=True)


def ordered(claim="data", seconds=60.0, **record):
    made = standing_orders.changed(volume(claim, **record), seconds=seconds)
    return volume_lease.recorded(made, LEASE)


def test_volumes_that_are_used_together_need_one_holder_and_an_order_each():
    data = ordered(together=("pv-logs",))
    (group,) = decisions.groups([ordered("logs", 90.0), data])
    assert decisions.terms(group, REPLICAS) == Terms("node-a", 90.0)
    for others in [], [ordered("logs", 0.0)], [ordered("logs", holder="node-c")]:
        assert decisions.terms([data, *others], REPLICAS) is None


@pytest.mark.parametrize(
    "record",
    [
        {"state": State.CLOSED},
        {"state": State.COMPLETE},
        {"request": Request.FINAL_SYNC},
        {"holder": ""},
        {"holder": "node-worker"},
        {"is_copied": False},
    ],
)
def test_a_volume_that_moves_rests_or_lacks_a_copy_is_not_taken_over(record):
    assert decisions.terms([ordered(**record)], REPLICAS) is None


def test_two_replicas_or_a_standby_rule_a_takeover_out():
    assert decisions.terms([ordered()], REPLICAS) == TERMS
    assert decisions.terms([ordered()], REPLICAS[:2]) is None
    roles = Roles(format=1, identity="id", successor=Standby("node-c", 1))
    assert decisions.terms([database_roles.recorded(ordered(), roles)], REPLICAS) is None


def test_the_owner_ends_its_own_lease_once_it_is_of_no_use():
    def ends(*group, wanted=TERMS, held=HELD, node_runs=True):
        return decisions.must_end(group, group[0], wanted, held, node_runs=node_runs)

    assert not ends(ordered())
    assert ends(ordered(), wanted=None) and ends(ordered(), wanted=Terms("node-c", 60.0))
    assert ends(ordered(), held=None) and ends(ordered(), held=HELD._replace(is_renewed=False))
    assert not ends(volume_lease.recorded(volume(), Lease(format=1, term="other")), wanted=None)
    revoked = volume_lease.revoked(ordered())
    assert ends(revoked)
    assert not ends(revoked, ordered("logs", state=State.ARRIVING), wanted=None)
    assert not ends(ordered(), held=None, node_runs=False)
    assert ends(ordered(), wanted=None, node_runs=False)
    assert ends(ordered(failure="the final copy has failed"), node_runs=False)


def test_a_machine_is_lost_once_neither_the_grantor_nor_the_quorum_has_renewed_for_long():
    long, short = Silence(60, has_granted=True), Silence(59, has_granted=True)
    assert decisions.is_lost(TERMS, [long, long], [60, 60])
    assert not decisions.is_lost(TERMS, [long, short], [60, 60])
    assert not decisions.is_lost(TERMS, [long, long], [60, 59])
    assert not decisions.is_lost(TERMS, [Silence(119, has_granted=False)], [119])
    assert decisions.is_lost(TERMS, [Silence(120, has_granted=False)], [120])
