"""What is bounded on the way to the replicas, and what a request that is refused there leaves."""

import asyncio

import pytest

from podling.controlplane.store import auth_requests as auth
from podling.controlplane.store import errors
from podling.controlplane.store import requests as rq
from podling.controlplane.store.config import StoreConfig
from podling.controlplane.store.machine import commands
from tests.controlplane.store.members import Members
from tests.controlplane.store.simulated import PUT, cluster, takes
from tests.virtual_time import in_virtual_time

READ = rq.RangeRequest(b"a")


async def test_a_member_that_cannot_keep_up_takes_no_more_writes(members: Members) -> None:
    [server] = await members.start(1, StoreConfig(max_unapplied=-1))
    with pytest.raises(errors.TooManyRequests):
        await server.store.put(rq.PutRequest(b"a", b"2"))
    assert not (await server.store.range(READ._replace(serializable=True))).kvs


async def test_a_request_over_the_size_limit_is_refused_whatever_it_is(members: Members) -> None:
    (server,) = await members.start(1, StoreConfig(max_request_bytes=1000))
    store = server.store
    large = rq.PutRequest(b"a", b"x" * 1000)
    for refused in (
        store.put(large),
        store.txn(rq.TxnRequest((), (large,))),
        store.txn(rq.TxnRequest((), (), (large,))),
        store.delete_range(rq.DeleteRangeRequest(b"x" * 1000)),
    ):
        with pytest.raises(errors.RequestTooLarge):
            await refused
    assert store.revision == 1
    await store.put(rq.PutRequest(b"a", b"x" * 900))


@in_virtual_time
async def test_reads_that_wait_for_a_leader_are_bounded_and_make_room_when_they_give_up():
    async with cluster(max_reads=2) as (network, _, lonely, _):
        network.isolate(lonely.replica.member_id)
        for _ in range(2):
            reads = map(lonely.store.range, [READ, READ, READ, READ._replace(serializable=True)])
            outcomes = await asyncio.gather(*reads, return_exceptions=True)
            refusals = [errors.NoLeader, errors.NoLeader, errors.TooManyRequests]
            assert list(map(type, outcomes)) == [*refusals, rq.RangeResponse]


@in_virtual_time
async def test_only_a_patient_transaction_waits_for_the_next_heartbeat():
    async with cluster(max_unapplied=0) as (_, leader, *_):
        txn = rq.TxnRequest(success=[PUT], patient=True)
        await leader.store.txn(txn)
        with takes(0.2, within=0.05):
            await leader.store.txn(txn)
        with takes(0, within=0.05):
            await leader.store.txn(txn._replace(patient=False))


@in_virtual_time
async def test_a_new_command_is_refused_at_once_for_an_old_member_and_later_for_an_absent_one():
    async with cluster(versions=[2, 2, 1]) as (network, *servers):
        store = next(each.store for each in servers if each.replica.member_id == 1)
        with takes(0), pytest.raises(errors.NotCapable):
            await store.auth.change(auth.RoleAddRequest("r"))
        network.isolate(3)
        with takes(1), pytest.raises(errors.NotCapable):
            await store.auth.change(auth.RoleAddRequest("r"))


@in_virtual_time
async def test_a_new_command_goes_ahead_as_soon_as_the_cluster_is_upgraded():
    async with cluster(1, housekeeping_interval=3.4) as (_, server):
        with takes(0.4, within=0.1):
            await server.store.auth.change(auth.RoleAddRequest("r"))


@in_virtual_time
async def test_a_large_write_waits_up_to_two_seconds_for_an_overdue_snapshot():
    largest_small = (32 << 10) - len(commands.encode(rq.PutRequest(b"a")))
    large = rq.PutRequest(b"a", bytes(largest_small + 1))
    async with cluster(1) as (_, server):
        running = server.replica._require_running()
        running.snapshots.saving = True
        running.driver.growth.size = 1 << 30
        with takes(0, within=0.1):
            await server.store.put(rq.PutRequest(b"a", bytes(largest_small)))
        with takes(2, within=0.1):
            await server.store.put(large)
        asyncio.get_running_loop().call_later(0.5, setattr, running.driver.growth, "size", 0)
        with takes(0.5, within=0.1):
            await server.store.put(large)
