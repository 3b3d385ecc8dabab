"""Alarms over real replicas: who raises them, and when."""

import asyncio
from dataclasses import replace

import pytest

from podling.controlplane.store import errors
from podling.controlplane.store import requests as rq
from podling.controlplane.store.config import StoreConfig
from podling.controlplane.store.store import Store
from tests.controlplane.store.members import Members
from tests.controlplane.store.simulated import PUT, READ, cluster, takes
from tests.virtual_time import in_virtual_time
from tests.waiting import until

CONFIG = StoreConfig(min_lease_ttl=1, housekeeping_interval=0.02)


async def put(store: Store, key: bytes, value: bytes = b"1") -> None:
    await store.put(rq.PutRequest(key, value))


async def clear(store: Store, alarm: rq.Alarm) -> None:
    await store.alarms.handle(rq.AlarmRequest(rq.AlarmAction.DEACTIVATE, *alarm))


async def test_over_its_quota_a_member_raises_an_alarm_for_all(members: Members) -> None:
    servers = await members.start(3, replace(CONFIG, quota_bytes=2000))
    await members.upgraded()
    one, two, three = (server.store for server in servers)
    await put(one, b"a", b"x" * 2000)
    with pytest.raises(errors.NoSpace):
        await put(one, b"b")
    await until(lambda: len(two.alarms.raised()) == 3, "every member has noticed")
    for store in (one, two, three):
        with pytest.raises(errors.NoSpace):
            await put(store, b"b")
        with pytest.raises(errors.NoSpace):
            await store.txn(rq.TxnRequest((), [rq.PutRequest(b"b")]))
        with pytest.raises(errors.NoSpace):
            await store.lease_grant(rq.LeaseGrantRequest(60))

    # What frees space is taken; the alarms stay until an operator takes them back.
    await two.delete_range(rq.DeleteRangeRequest(b"a"))
    await two.compact(rq.CompactionRequest(two.revision, physical=True))
    for store in (one, three):
        await store.linearize()
        await until(lambda store=store: store.status().size < 2000, "space is freed")  # type: ignore[misc]
    with pytest.raises(errors.NoSpace):
        await put(three, b"b")
    for alarm in one.alarms.raised():
        await clear(one, alarm)
    await put(three, b"b")


async def test_an_alarm_outlives_a_restart(members: Members) -> None:
    (server,) = await members.start(1, replace(CONFIG, quota_bytes=1000))
    await members.upgraded()
    await put(server.store, b"a", b"x" * 1000)
    await until(server.store.alarms.raised, "the member has noticed")
    await members.stop(server)
    store = (await members.restart(server, CONFIG)).store
    with pytest.raises(errors.NoSpace):
        await put(store, b"b")


async def test_before_all_are_upgraded_a_member_looks_after_its_own_quota(members: Members) -> None:
    (server,) = await members.start(1, replace(CONFIG, quota_bytes=1000, command_version=1))
    store = server.store
    await put(store, b"a", b"x" * 1000)
    with pytest.raises(errors.NoSpace):
        await put(store, b"b")
    assert store.alarms.raised() == []


@pytest.mark.parametrize(("given", "meant"), [(0, 2 << 30), (-1, 2**63 - 1), (1, 1)])
def test_the_quota_is_etcds_by_default_and_at_most_what_a_status_can_carry(given, meant):
    assert StoreConfig(quota_bytes=given).quota == meant


@in_virtual_time
async def test_an_alarm_is_proposed_once_and_stays_disarmed_until_the_next_write():
    async with cluster(1, quota_bytes=100) as (_, server):
        store = server.store
        await store.put(PUT)
        await asyncio.sleep(0.6)
        (alarm,) = store.alarms.raised()
        await clear(store, alarm)
        await asyncio.sleep(2)
        assert store.alarms.raised() == []
        before = server.replica.applied_index
        for _ in range(2):
            outcomes = await asyncio.gather(*map(store.put, [PUT] * 3), return_exceptions=True)
            assert set(map(type, outcomes)) == {errors.NoSpace}
        assert store.alarms.raised() == [alarm]
        assert server.replica.applied_index == before + 1


@in_virtual_time
async def test_with_a_limit_on_history_a_hot_loop_never_fills_the_store():
    async with cluster(quota_bytes=100_000, history_bytes=20_000) as (_, leader, follower, _):
        for _ in range(300):
            await follower.store.put(rq.PutRequest(b"hot", bytes(1000)))
            await asyncio.sleep(0.1)
        await asyncio.sleep(2)
        for server in (leader, follower):
            assert 5_000 < server.machine.store.history_size <= 20_000
        assert leader.store.alarms.raised() == []


@in_virtual_time
async def test_with_a_limit_on_history_a_full_store_takes_writes_again_after_a_deletion():
    async with cluster(quota_bytes=5000, history_bytes=20_000) as (_, leader, follower, _):
        await leader.store.put(rq.PutRequest(b"kept", bytes(4000)))
        await leader.store.put(rq.PutRequest(b"large", bytes(2000)))
        await asyncio.sleep(5)
        assert len(leader.store.alarms.raised()) == 3
        with pytest.raises(errors.NoSpace):
            await follower.store.put(PUT)

        await follower.store.delete_range(rq.DeleteRangeRequest(b"large"))
        await asyncio.sleep(3)

        await follower.store.put(PUT)
        assert leader.store.alarms.raised() == []


@pytest.mark.parametrize("damage", ["another key", "a lost write"])
@in_virtual_time
async def test_a_member_that_differs_raises_an_alarm_for_itself_and_only_reads_go_on(damage):
    async with cluster(corrupt_check_interval=1) as (_, leader, odd, _):
        if damage == "another key":
            odd.machine.store.put(b"only here", b"", 0)
        await leader.store.put(PUT)
        await odd.store.linearize()
        if damage == "a lost write":
            odd.machine.store.revision -= 1
        await asyncio.sleep(1.1)
        assert leader.store.alarms.raised() == [(odd.replica.member_id, rq.AlarmType.CORRUPT)]
        for server in (leader, odd):
            with pytest.raises(errors.Corrupt):
                await server.store.put(PUT)
        assert (await leader.store.range(READ)).total == 1


@in_virtual_time
async def test_members_with_equal_keys_raise_nothing_however_they_are_compacted():
    async with cluster(corrupt_check_interval=0.2) as (_, *servers):
        for number, server in enumerate(servers * 3):
            written = await server.store.put(PUT)
            await server.store.compact(rq.CompactionRequest(written.revision, number > 4))
            await asyncio.sleep(0.1)
        assert servers[0].store.alarms.raised() == []


WRONG = rq.HashCheckRequest(member_id=9, hash=5, compact_revision=-1, hash_revision=1)


@pytest.mark.parametrize(
    ("check", "alarms"),
    [(WRONG, 1), (WRONG._replace(member_id=1), 0), (WRONG._replace(compact_revision=1), 0)],
    ids=["comparable", "its own", "compacted elsewhere"],
)
@in_virtual_time
async def test_only_comparable_checksums_of_others_are_compared_one_at_a_time(
    check, alarms, caplog
):
    async with cluster(1) as (_, server):
        for _ in range(2):
            server.machine.on_hash_check(check)
        await asyncio.sleep(1)
        assert len(server.store.alarms.raised()) == alarms
    assert caplog.text.count("member 9 differ at revision 1") == alarms


@in_virtual_time
async def test_a_checksum_that_a_compaction_has_overtaken_is_not_sent():
    async with cluster(1) as (_, server):
        await server.store.put(PUT)
        checks = []
        server.machine.on_hash_check = checks.append
        asyncio.get_running_loop().call_soon(server.machine.store.compact, 1)
        for _ in range(2):
            with takes(0, within=0.1):
                await server.store.alarms.compare()
        assert checks == [(1, (await server.store.hash_kv(0)).hash, 1, 2)]
