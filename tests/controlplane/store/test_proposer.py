"""What is bounded on the way to the replicas, and what a request that is refused there leaves."""

import asyncio

import pytest

from podling.controlplane.store import errors
from podling.controlplane.store import requests as rq
from podling.controlplane.store.config import StoreConfig
from tests.controlplane.store.members import Members

READ = rq.RangeRequest(b"a")


async def test_a_member_that_cannot_keep_up_takes_no_more_writes(members: Members) -> None:
    [server] = await members.start(1, StoreConfig(max_unapplied=-1))
    with pytest.raises(errors.TooManyRequests):
        await server.store.put(rq.PutRequest(b"a", b"2"))
    assert not (await server.store.range(READ._replace(serializable=True))).kvs


async def test_reads_that_wait_for_a_leader_are_bounded(members: Members) -> None:
    servers = await members.start(3, StoreConfig(request_timeout=0.3, max_reads=2))
    for server in servers[1:]:
        await members.stop(server)
    store = servers[0].store
    outcomes = await asyncio.gather(*(store.range(READ) for _ in range(4)), return_exceptions=True)
    refused = [type(each) for each in outcomes]
    assert refused.count(errors.TooManyRequests) == 2
    assert set(refused) == {errors.TooManyRequests, errors.NoLeader}
    # Those that gave up have made room, and who asks for no certainty is answered.
    with pytest.raises(errors.NoLeader):
        await store.range(READ)
    await store.range(READ._replace(serializable=True))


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


async def test_large_writes_wait_for_an_overdue_snapshot_and_small_ones_do_not(
    members: Members,
) -> None:
    (server,) = await members.start(1)
    running = server.replica._require_running()
    running.snapshots.saving = True
    running.driver.growth.size = 1 << 30

    async def small() -> None:
        await server.store.put(rq.PutRequest(b"small", b""))
        running.driver.growth.size = 0

    large, _ = await asyncio.gather(server.store.put(rq.PutRequest(b"a", bytes(50_000))), small())
    assert large.revision == 3
