"""A leader whose process has ended is replaced at once, and one with a broken link is not."""

from pathlib import Path

import pytest

from tests.controlplane.replica.group import Group, memory_group
from tests.controlplane.replica.linked_peers import Peers
from tests.waiting import until

NO_TIMEOUT = {"heartbeat_interval": 0.05, "election_timeout": 600.0, "stop_timeout": 0.01}


@pytest.fixture
def transports():
    return {}


@pytest.fixture
async def group(tmp_path: Path, transports):
    peers = Peers.create(tmp_path / "certificates")

    def transport(config):
        return transports.setdefault(config.member_id, peers.transport(config))

    group = Group(tmp_path, transport, peers.members, NO_TIMEOUT)
    await group.start()
    await group.connected()
    await (await group.leader()).propose(b"before")
    await group.equal()
    yield group
    await group.stop()


async def test_followers_replace_a_leader_whose_port_has_closed(group, transports) -> None:
    old, followers = await group.leader_id(), await group.followers()
    await transports[old].stop()

    await followers[0].propose(b"after")

    assert followers[0].leader not in (0, old)


async def test_a_leader_whose_connections_are_all_reset_stays(group, transports) -> None:
    before = (await group.leader()).status()
    broken = [each for one in transports.values() for each in one._server.connections]
    for connection in broken:
        connection.transport.abort()
    await until(lambda: all(each.closed.is_set() for each in broken), "all are closed")

    await group.connected()
    await (await group.leader()).propose(b"after")
    await group.equal()

    assert {each.status().term for each in group.replicas.values()} == {before.term}


async def test_one_follower_that_takes_the_leader_for_dead_cannot_depose_it(tmp_path) -> None:
    async with memory_group(tmp_path, **NO_TIMEOUT) as (group, network):
        leader = await group.leader()
        await leader.propose(b"before")
        await group.equal()
        term, (mistaken, _) = leader.status().term, await group.followers()
        network.cut(leader.member_id, mistaken.member_id)
        network._members[mistaken.member_id].report_gone(leader.member_id)
        await until(lambda: mistaken.status().role == "pre-candidate", "it campaigns")

        await leader.propose(b"after")
        network.heal()
        await group.equal()

        assert {each.status().term for each in group.replicas.values()} == {term}
