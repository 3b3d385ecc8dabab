"""What members do as time passes and links fail, on a network, disks and a clock in memory."""

import asyncio
import contextlib

import pytest

from podling.controlplane.etcdpb import auth_pb2, rpc_pb2
from podling.controlplane.store import errors
from podling.controlplane.store import requests as rq
from podling.controlplane.store import store as store_module
from podling.controlplane.store.compactor import Compactor
from podling.controlplane.store.etcd import lock_queue
from podling.controlplane.store.etcd.caller import ANONYMOUS, Caller
from podling.controlplane.store.etcd.callers_store import CallersStore
from podling.tools.simulate.api_server import report_death
from tests.controlplane.store.etcd.direct import DirectClient, messages, watch
from tests.controlplane.store.simulated import PUT, READ, TIMEOUT, cluster, require_users
from tests.virtual_time import in_virtual_time
from tests.waiting import until

NEEDS_A_LEADER = [
    ("KV/Range", rpc_pb2.RangeRequest(key=b"a")),
    ("KV/Txn", rpc_pb2.TxnRequest(success=[{"request_range": {"key": b"a"}}])),
    ("KV/Txn", rpc_pb2.TxnRequest(compare=[{"key": b"a"}])),
    ("KV/Put", rpc_pb2.PutRequest(key=b"a")),
    ("Lease/LeaseLeases", rpc_pb2.LeaseLeasesRequest()),
    ("Lease/LeaseTimeToLive", rpc_pb2.LeaseTimeToLiveRequest(ID=1)),
    ("Auth/Authenticate", auth_pb2.AuthenticateRequest()),
    ("Auth/AuthStatus", auth_pb2.AuthStatusRequest()),
    ("Auth/UserGet", auth_pb2.AuthUserGetRequest()),
    ("Auth/RoleGet", auth_pb2.AuthRoleGetRequest()),
    ("Maintenance/Alarm", rpc_pb2.AlarmRequest()),
    ("Cluster/MemberList", rpc_pb2.MemberListRequest(linearizable=True)),
    ("Cluster/MemberAdd", rpc_pb2.MemberAddRequest(peerURLs=["http://new:1"])),
    ("Cluster/MemberUpdate", rpc_pb2.MemberUpdateRequest(ID=1, peerURLs=["http://new:1"])),
    ("Cluster/MemberRemove", rpc_pb2.MemberRemoveRequest(ID=1)),
    ("Cluster/MemberPromote", rpc_pb2.MemberPromoteRequest(ID=1)),
]


@in_virtual_time
async def test_a_member_that_is_cut_off_answers_only_what_may_be_stale_and_gives_up_in_time():
    async with cluster() as (network, _, lonely, _):
        client, now = DirectClient(lonely.store), asyncio.get_running_loop().time
        network.isolate(lonely.replica.member_id)
        await asyncio.sleep(3)
        for path, request in NEEDS_A_LEADER:
            began = now()
            with pytest.raises(errors.NoLeader):
                await client.call(path, request)
            assert now() - began == pytest.approx(TIMEOUT, abs=0.3), path
        stale = READ._replace(serializable=True)
        await lonely.store.txn(rq.TxnRequest(failure=[rq.TxnRequest(success=[stale])]))
        await client.call("Cluster/MemberList", rpc_pb2.MemberListRequest())
        status = await client.call("Maintenance/Status", rpc_pb2.StatusRequest())
        assert status.errors == ["etcdserver: no leader"]


@in_virtual_time
async def test_a_member_restored_by_its_leader_equals_it_and_frees_its_old_keys():
    async with cluster() as (network, leader, away, _):
        await away.store.put(PUT)
        old, members = away.machine.store, leader.store.members
        gone = await members.add(["http://gone:1"], learner=True)
        network.isolate(away.replica.member_id)
        await members.remove(gone.member_id)
        await members.publish("renamed", ("http://clients:1",))
        for _ in range(60):
            await leader.store.put(PUT)
        network.heal()
        await asyncio.sleep(5)
        assert away.store.members.now == members.now
        assert await away.store.hash_kv(0) == await leader.store.hash_kv(0)
        assert (old.left, away.machine.replaced) == (0, [])


@in_virtual_time
async def test_only_a_watch_that_requires_a_leader_ends_a_second_after_its_loss():
    async with cluster() as (network, _, lonely, _):
        client = DirectClient(lonely.store)
        for _ in range(2):
            strict, patient = (
                client.stream("Watch/Watch", messages([watch(key=b"a")]), caller)
                for caller in (Caller(requires_leader=True), ANONYMOUS)
            )
            assert (await anext(strict)).created and (await anext(patient)).created
            await asyncio.sleep(2)
            network.isolate(lonely.replica.member_id)
            await until(lambda: not lonely.store.members.leader, pause=0.05)
            for watchers in (2, 1):
                await asyncio.sleep(0.65)
                assert lonely.store.status().watchers == watchers
            with pytest.raises(errors.NoLeader):
                await anext(strict)
            network.heal()
            await asyncio.sleep(2)
            await lonely.store.put(PUT)
            assert (await anext(patient)).events
            lonely.store.end_watches()
            with pytest.raises(errors.Stopped):
                await anext(patient)


@pytest.mark.parametrize("version", [1, 2])
@in_virtual_time
async def test_a_lease_ends_on_time_counted_from_its_renewal_or_from_a_new_leader(version):
    async with cluster(command_version=version) as (_, first, second, _):
        store = first.store
        await store.lease_grant(rq.LeaseGrantRequest(4, 7))
        await asyncio.sleep(3)
        await store.lease_keep_alive(rq.LeaseKeepAliveRequest(7))
        await asyncio.sleep(3)
        await store.move_leader(second.replica.member_id)
        await asyncio.sleep(3.7)
        assert await store.lease_time_to_live(7) == (1, 7, 0, 4, [])
        await asyncio.sleep(0.9)
        assert await store.lease_time_to_live(7) == (1, 7, -1, 0, ())


@in_virtual_time
async def test_a_waiters_lease_is_renewed_even_after_a_failure_and_only_while_it_waits():
    async with cluster() as (network, *servers):
        leader, follower, _ = servers
        await leader.store.lease_grant(rq.LeaseGrantRequest(6, 7), user=require_users(*servers))
        store = CallersStore(follower.store, Caller(certificate_name="root"))
        async with lock_queue.keep_alive(store, 7):
            network.isolate(follower.replica.member_id)
            await asyncio.sleep(3)
            network.heal()
            await asyncio.sleep(12)
            assert 7 in leader.machine.leases
        await asyncio.sleep(7)
        assert 7 not in leader.machine.leases
        async with lock_queue.keep_alive(store, 0) as granted:
            assert leader.machine.leases.get(granted).ttl == 60


@in_virtual_time
async def test_members_compact_compare_and_raise_alarms_when_clients_need_a_user():
    async with cluster(corrupt_check_interval=1) as (_, *servers):
        leader, odd, _ = servers
        await leader.store.put(PUT, user=(root := require_users(*servers)))
        compactor = Compactor("periodic", 1, leader.store, report_death)
        await compactor.start()
        await asyncio.sleep(3)
        await compactor.stop()
        await leader.store.put(PUT, user=root)
        await asyncio.sleep(3)
        assert (odd.store.compact_revision, odd.store.alarms.raised()) == (2, [])
        odd.machine.store.put(b"only here", b"", 0)
        await leader.store.put(PUT, user=root)
        alarm = rq.Alarm(odd.replica.member_id, rq.AlarmType.CORRUPT)
        for _ in range(2):
            await asyncio.sleep(2)
            assert leader.store.alarms.raised() == [alarm]
            await odd.store.alarms.handle(
                rq.AlarmRequest(rq.AlarmAction.DEACTIVATE, *alarm), user=root
            )


@pytest.mark.parametrize(
    ("method", "addition"),
    [("put", PUT), ("txn", rq.TxnRequest(failure=[PUT])), ("lease_grant", rq.LeaseGrantRequest(9))],
)
@in_virtual_time
async def test_the_first_addition_beyond_the_quota_is_refused(method, addition):
    async with cluster(1, quota_bytes=202) as (_, server):
        store = server.store
        await store.put(PUT)
        await asyncio.sleep(1)
        assert store.status().size == store.status().quota
        await store.put(PUT)
        with pytest.raises(errors.NoSpace):
            await getattr(store, method)(addition)
        assert store.alarms.raised() == [(1, rq.AlarmType.NOSPACE)]
        await store.txn(rq.TxnRequest(success=[rq.DeleteRangeRequest(b"a")]))


@in_virtual_time
async def test_a_snapshot_keeps_history_until_its_reader_pauses_for_a_minute():
    async with cluster(1) as (_, server):
        await server.store.put(PUT)
        stream = DirectClient(server.store).stream(
            "Maintenance/Snapshot", rpc_pb2.SnapshotRequest()
        )
        await anext(stream)
        await server.store.compact(rq.CompactionRequest(2))
        await asyncio.sleep(10)
        await anext(stream)
        for seconds, is_kept in ((59, True), (1.9, False)):
            await asyncio.sleep(seconds)
            assert bool(server.machine.store.unswept) == is_kept
        with pytest.raises(errors.Timeout):
            await anext(stream)


@in_virtual_time
async def test_a_read_in_slices_equals_one_in_a_transaction(monkeypatch):
    monkeypatch.setattr(store_module, "RANGE_SLICE", 2)
    async with cluster(1, max_reads=1) as (_, server):
        for key in (b"a", b"b", b"b\0", b"c", b"d", b"e", b"c"):
            await server.store.put(rq.PutRequest(key))
        for limit in range(-1, 8):
            for more in ({}, {"revision": 6}, {"sort_order": rq.SortOrder.DESCEND}):
                read = rq.RangeRequest(b"a", b"z", limit, **more)
                whole = await server.store.txn(rq.TxnRequest(success=[read]))
                assert [await server.store.range(read)] == whole.responses


@pytest.mark.parametrize(
    ("revision", "compacts", "count"), [(0, False, 4), (0, True, 3), (5, True, 0)]
)
@in_virtual_time
async def test_a_change_between_slices_is_seen_wholly_or_not_at_all(
    monkeypatch, revision, compacts, count
):
    monkeypatch.setattr(store_module, "RANGE_SLICE", 2)
    async with cluster(1) as (_, server):
        keys = server.machine.store
        for key in (b"a", b"b", b"c", b"d"):
            await server.store.put(rq.PutRequest(key))

        def change():
            keys.delete(b"d")
            keys.commit()
            keys.compact(keys.revision if compacts else 1)

        asyncio.get_running_loop().call_soon(change)
        await server.store.pacer.turn(1_000_000)  # The second slice must wait.
        read = rq.RangeRequest(b"a", b"z", revision=revision, serializable=True)
        with contextlib.nullcontext() if count else pytest.raises(errors.Compacted):
            found = await server.store.range(read)
            assert (len(found.kvs), found.total, keys.revision) == (count, count, 6)


@in_virtual_time
async def test_only_a_read_of_many_keys_waits_for_its_turn():
    many = rq.RangeRequest(b"\0", b"\0", serializable=True)
    async with cluster(1) as (_, server):
        store = server.store
        await store.txn(rq.TxnRequest(success=[rq.PutRequest(b"%d" % n) for n in range(101)]))
        for read, waits in [
            (many, True),
            (many._replace(limit=100), False),
            (many._replace(limit=1), False),
            (many._replace(key=b"1"), False),
            (many._replace(count_only=True), False),
            (many._replace(limit=1, sort_order=rq.SortOrder.DESCEND), True),
            (rq.TxnRequest((), [many._replace(limit=100)], [many._replace(range_end=b"")]), True),
            (rq.TxnRequest((), [many._replace(limit=99)], [many._replace(range_end=b"")]), False),
        ]:
            await store.pacer.turn(1_000_000)
            others = []
            asyncio.get_running_loop().call_soon(others.append, "ran")
            await (store.txn if isinstance(read, rq.TxnRequest) else store.range)(read)
            assert bool(others) == waits, read
            await asyncio.sleep(0.01)


@in_virtual_time
async def test_a_follower_asks_for_the_time_of_a_lease_until_its_timeout():
    async with cluster() as (network, leader, follower, _):
        loop = asyncio.get_running_loop()
        await leader.store.lease_grant(rq.LeaseGrantRequest(60, 7))
        network.isolate(follower.replica.member_id)
        began = loop.time()
        with pytest.raises(errors.Timeout):
            await follower.store.lease_times.remaining(7)
        assert TIMEOUT - 0.1 < loop.time() - began < TIMEOUT + 0.01
        loop.call_later(0.1, network.heal)
        assert await follower.store.lease_times.remaining(7) == 59
