"""Leases that end by themselves: what is agreed on, and what a renewal in the last moment does."""

import pickle

import pytest

from podling.controlplane.store import errors
from podling.controlplane.store import requests as rq
from podling.controlplane.store.errors import LeaseNotFound
from podling.controlplane.store.machine import commands
from podling.controlplane.store.machine.leases import Leases
from podling.controlplane.store.machine.state_machine import StoreStateMachine

LEASE = 7


@pytest.fixture
def machine() -> StoreStateMachine:
    """One of version 2 with a lease and a key under it."""
    machine = StoreStateMachine(lambda: 0.0, max_pending_bytes=1000)
    do(machine, rq.LeaseGrantRequest(5, LEASE))
    do(machine, rq.LeaseKeepAliveRequest(LEASE))
    do(machine, rq.ClusterVersionRequest(commands.VERSION))
    do(machine, rq.PutRequest(b"a", b"1", lease=LEASE))
    return machine


def do(machine: StoreStateMachine, request: commands.Command) -> object:
    return machine.apply(1, 1, commands.encode(request))


def test_a_lease_that_was_not_renewed_ends_with_its_keys(machine: StoreStateMachine) -> None:
    assert do(machine, rq.LeaseExpireRequest(LEASE, 0)) == rq.LeaseExpireResponse(3, True)
    assert machine.store.get(b"a") is None
    assert isinstance(do(machine, rq.LeaseExpireRequest(LEASE, 0)), LeaseNotFound)


def test_a_renewal_before_the_end_in_the_log_counts(machine: StoreStateMachine) -> None:
    do(machine, rq.LeaseKeepAliveRequest(LEASE))

    assert do(machine, rq.LeaseExpireRequest(LEASE, 0)) == rq.LeaseExpireResponse(2, False)
    assert machine.store.get(b"a") is not None
    assert do(machine, rq.LeaseExpireRequest(LEASE, 1)) == rq.LeaseExpireResponse(3, True)


def test_expired_leases_come_in_batches_and_again_each_second_until_they_are_revoked():
    leases = Leases()
    for lease in range(1, 6):
        leases.grant(lease, 5, 100)
    leases.revoke(1)
    leases.renew(2, 103)
    assert [each.id for each in leases.by_deadline()] == [3, 4, 5, 2]
    assert [leases.remaining(2, now) for now in (103, 103.1, 200)] == [5, 4, 0]
    found = [leases.expired(now, 2) for now in (104.9, 105, 105, 105.9, 106)]
    assert found == [[], [3, 4], [5], [], [3, 4]]
    assert 2 not in leases.expired(107.9, 9)
    assert leases.expired(108, 9) == [2]


def test_leases_expire_in_order_after_thousands_of_others_were_revoked():
    leases = Leases()
    for lease in range(1, 2000):
        leases.grant(lease, 2000 - lease, 0)
        if lease > 3:
            leases.revoke(lease)
    assert leases.expired(1998, 9) == [3, 2]


def test_only_the_upgrade_itself_resets_the_count_of_renewals():
    machine = StoreStateMachine(lambda: 0.0, max_pending_bytes=1000)
    do(machine, rq.LeaseGrantRequest(5, LEASE))
    for version, renewals in [(1, 1), (1, 2), (2, 0), (2, 1)]:
        assert do(machine, rq.LeaseKeepAliveRequest(LEASE)) == (1, LEASE, 5)
        assert do(machine, rq.ClusterVersionRequest(version)) == (1, version)
        assert machine.leases.get(LEASE).renewals == renewals


def test_a_lease_needs_an_id_and_a_ttl_within_etcds_limit():
    leases = Leases()
    leases.grant(1, 9_000_000_000, 0)
    with pytest.raises(errors.LeaseTTLTooLarge):
        leases.grant(2, 9_000_000_001, 0)
    with pytest.raises(LeaseNotFound):
        leases.grant(0, 5, 0)
    with pytest.raises(LeaseNotFound):
        leases.remaining(2, 0)
    leases.attach(2, b"a")
    leases.renew_all(7)
    assert [(each.deadline, each.keys) for each in leases] == [(9_000_000_007, set())]


def test_revoked_leases_do_not_pile_up_on_a_member_that_never_looks_for_expired_ones():
    leases = Leases()
    for lease in range(1, 5500):
        leases.grant(lease, 60, 0)
        leases.revoke(lease)
    assert len(pickle.dumps(leases)) < 20_000
