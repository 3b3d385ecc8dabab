"""How long a lease has left, asked of members that cannot know by themselves."""

import asyncio

import pytest

from podling.controlplane.replica.transport import QueryFailed
from podling.controlplane.store import errors
from podling.controlplane.store import requests as rq
from podling.controlplane.store.lease_times import MARK
from podling.controlplane.store.store_server import StoreServer
from tests.controlplane.store.members import Members, insist
from tests.controlplane.store.simulated import TIMEOUT, cluster, takes
from tests.virtual_time import in_virtual_time

TTL = 60


async def grant(members: Members, elapsed: float) -> int:
    """A lease of `TTL` seconds, of which this many have passed."""
    store = (await members.leader()).store
    lease = await insist(lambda: store.lease_grant(rq.LeaseGrantRequest(TTL)))
    members.clock.advance(elapsed)
    return lease.id


async def left(server: StoreServer, lease: int) -> int:
    return (await insist(lambda: server.store.lease_time_to_live(lease))).ttl


async def test_a_member_that_was_restarted_says_what_the_leader_says(members: Members) -> None:
    await members.start(3)
    members.clock.hold()
    lease = await grant(members, 50)
    leader = await members.leader()
    away = next(server for server in members.servers if server is not leader)
    await members.stop(away)
    back = await members.restart(away)

    assert all([9 <= await left(server, lease) <= 10 for server in members.servers])
    # By itself it knows only when it read of the grant in its log.
    assert back.machine.leases.remaining(lease, members.clock()) >= TTL - 1


@in_virtual_time
async def test_a_lease_has_time_only_if_both_the_leader_and_the_member_know_it():
    async with cluster() as (_, leader, follower, _):
        for lease, server in enumerate([leader, follower], 1):
            server.machine.leases.grant(lease, TTL, server.machine.now())
        for lease in (1, 2, -3):
            assert await follower.store.lease_time_to_live(lease) == (1, lease, -1, 0, ())


@in_virtual_time
async def test_only_a_leader_that_still_has_its_quorum_answers_peers():
    async with cluster() as (network, leader, follower, _):
        await leader.store.lease_grant(rq.LeaseGrantRequest(TTL, 7))
        await asyncio.sleep(0.1)
        question = b"\0" + (7).to_bytes(8, "little")
        assert await network.of(leader).query_handler(question) == (59).to_bytes(8, "little")
        for wrong, reason in [(question, "does not lead"), (MARK, "requires a buffer")]:
            with pytest.raises(QueryFailed, match=reason):
                await network.of(follower).query_handler(wrong)
        network.isolate(leader.replica.member_id)
        with pytest.raises(QueryFailed, match="no leader"):
            await network.of(leader).query_handler(question)


@pytest.mark.parametrize(("delay", "attempts"), [(0, [10, 11]), (60, [1])])
@in_virtual_time
async def test_a_leader_that_answers_nonsense_or_nothing_is_given_up_in_time(delay, attempts):
    questions = []

    async def answer(question):
        questions.append(question)
        return await asyncio.sleep(delay, b"nonsense!")

    async with cluster() as (network, leader, follower, _):
        network.of(leader).query_handler = answer
        with takes(TIMEOUT, within=0.06), pytest.raises(errors.Timeout):
            await follower.store.lease_times.remaining(7)
    assert len(questions) in attempts
