"""How long a lease has left, asked of members that cannot know by themselves."""

import asyncio

import pytest

from podling.controlplane.replica.transport import QueryFailed
from podling.controlplane.store import errors
from podling.controlplane.store import requests as rq
from podling.controlplane.store.config import StoreConfig
from podling.controlplane.store.lease_times import MARK
from podling.controlplane.store.store_server import StoreServer
from tests.controlplane.store.members import Members, insist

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


async def test_after_a_change_of_leader_all_know_that_the_lease_has_its_full_time(
    members: Members,
) -> None:
    servers = await members.start(3)
    members.clock.hold()
    lease = await grant(members, 50)
    before = await members.leader()
    successor = next(server for server in servers if server is not before)
    await successor.store.move_leader(successor.replica.member_id)

    # The clock's fractions are cut off.
    assert min([await left(server, lease) for server in servers]) >= TTL - 1


async def test_a_lease_that_does_not_exist_has_no_time_anywhere(members: Members) -> None:
    for server in await members.start(3):
        assert await left(server, 7) == -1


async def test_without_a_leader_no_member_guesses(members: Members) -> None:
    config = StoreConfig(min_lease_ttl=1, housekeeping_interval=0.05, request_timeout=0.5)
    one, two = await members.start(2, config)
    lease = (await insist(lambda: one.store.lease_grant(rq.LeaseGrantRequest(TTL)))).id
    await members.stop(two)
    with pytest.raises((errors.NoLeader, errors.Timeout)):
        await one.store.lease_time_to_live(lease)


async def test_only_the_leader_answers_peers(members: Members) -> None:
    servers = await members.start(2)
    leader = await members.leader()
    (follower,) = (server for server in servers if server is not leader)
    transport = members.transports[leader]
    async with asyncio.timeout(30):
        with pytest.raises(QueryFailed, match="does not lead"):
            await transport.query(follower.replica.member_id, MARK + bytes(8), 10)
        with pytest.raises(QueryFailed, match="requires a buffer"):
            await transport.query(follower.replica.member_id, MARK, 10)
