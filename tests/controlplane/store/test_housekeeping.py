"""What a member does without being asked."""

import asyncio

from podling.controlplane.store import requests as rq
from podling.controlplane.store.machine.auth.tokens import hash_of
from tests.controlplane.store.simulated import cluster, takes
from tests.virtual_time import in_virtual_time


def fill(store, revisions):
    for number in range(revisions):
        store.put(b"%d" % number, b"", 0)
        store.commit()


@in_virtual_time
async def test_an_alarm_that_waits_for_a_quorum_does_not_hold_up_the_freeing_of_history(caplog):
    async with cluster(request_timeout=60, quota_bytes=1000) as (network, _, left, _):
        network.isolate(left.replica.member_id)
        fill(left.machine.store, 20)
        await asyncio.sleep(0.6)
        assert "raising the alarm NOSPACE" in caplog.text
        left.machine.store.compact(21)
        await asyncio.sleep(0.5)
        assert left.machine.store.unswept == 0
        assert not left.machine.alarms


@in_virtual_time
async def test_a_physical_compaction_frees_slices_without_a_pause_unless_a_snapshot_is_read():
    async with cluster(1) as (_, server):
        keys = server.machine.store
        fill(keys, 1000)
        await asyncio.sleep(0.1)
        with takes(0, within=0.1):
            await server.store.compact(rq.CompactionRequest(900, physical=True))
        assert keys.unswept == 0
        keys.pin()
        asyncio.get_running_loop().call_later(0.7, keys.unpin)
        with takes(1, within=0.1):
            await server.store.compact(rq.CompactionRequest(1000, physical=True))


@in_virtual_time
async def test_a_replaced_store_that_is_still_read_is_kept_and_holds_up_no_other():
    async with cluster(1) as (_, server):
        machine = server.machine
        fill(machine.store, 600)
        for _ in range(2):
            machine.take(machine.load(machine.snapshot()))
        read, unread = machine.replaced
        read.pin()
        await asyncio.sleep(0.6)
        assert (machine.replaced, read.left, unread.left) == ([read], 1200, 0)
        read.unpin()
        await asyncio.sleep(0.5)
        assert (machine.replaced, read.left) == ([], 0)


@in_virtual_time
async def test_expired_tokens_are_forgotten():
    async with cluster(1, token_ttl=1) as (_, server):
        then = server.machine.now()
        server.machine.tokens.add(hash_of("a"), "anna", 99, then)
        await asyncio.sleep(2)
        assert server.machine.tokens.user_of("a", then) is None


@in_virtual_time
async def test_at_most_a_thousand_leases_are_revoked_in_a_second():
    async with cluster(1) as (_, server):
        await asyncio.sleep(0.25)
        for lease in range(1, 502):
            server.machine.leases.grant(lease, 0, server.machine.now())
        for left in (1, 0):
            await asyncio.sleep(0.5)
            assert server.store.status().leases == left


@in_virtual_time
async def test_only_the_current_leader_ends_leases_and_compares_members():
    async with cluster(corrupt_check_interval=1) as (_, former, leader, follower):
        await former.store.move_leader(leader.replica.member_id)
        await leader.store.lease_grant(rq.LeaseGrantRequest(60, 7))
        await asyncio.sleep(0.3)
        checks = []
        leader.machine.on_hash_check = checks.append
        before = leader.replica.applied_index
        for server in (former, follower):
            server.machine.leases.grant(8, 0, server.machine.now())
        await asyncio.sleep(3)
        assert [each.member_id for each in checks] == [leader.replica.member_id] * 3
        assert leader.replica.applied_index == before + 3


@in_virtual_time
async def test_a_renewal_that_is_in_the_log_when_the_lease_expires_saves_it():
    async with cluster(pace=3, request_timeout=5) as (network, leader, *followers):
        await leader.store.lease_grant(rq.LeaseGrantRequest(4, 7))
        await asyncio.sleep(3.9)
        for follower in followers:
            network.slow_down(follower, leader, 1)
        assert (await leader.store.lease_keep_alive(rq.LeaseKeepAliveRequest(7))).ttl == 4
        await asyncio.sleep(2.5)
        assert 7 in leader.machine.leases


@in_virtual_time
async def test_nothing_is_proposed_while_a_member_has_an_older_release():
    async with cluster(versions=[2, 2, 1]) as (_, server, *_):
        await server.store.move_leader(1)
        await asyncio.sleep(0.3)
        before = server.replica.applied_index
        await asyncio.sleep(2)
        assert (server.replica.applied_index, server.machine.cluster_version) == (before, 1)
