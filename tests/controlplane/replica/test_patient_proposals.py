"""What need not be written at once rides along with the leader's heartbeats."""

import asyncio
from collections.abc import Sequence
from pathlib import Path

import pytest

from podling.aiokit.tasks import TaskSet
from podling.controlplane.raft.messages import AppendRequest, Heartbeat, Message
from podling.simulate.store.network import MemoryNetwork
from tests.controlplane.replica.group import memory_group


def sent_with_entries(network: MemoryNetwork) -> list[Sequence[Message]]:
    """Whatever is sent together from now on, if it has entries in it."""
    found: list[Sequence[Message]] = []
    deliver = network.deliver

    def listen(messages: Sequence[Message]) -> None:
        if any(isinstance(each, AppendRequest) and each.entries for each in messages):
            found.append(messages)
        deliver(messages)

    network.deliver = listen  # type: ignore[method-assign]
    return found


async def test_proposals_of_all_members_go_with_a_heartbeat(tmp_path: Path) -> None:
    async with memory_group(tmp_path) as (group, network):
        await group.leader()
        await asyncio.gather(*(each.propose(b"begin") for each in group.replicas.values()))
        found = sent_with_entries(network)

        await asyncio.gather(
            *(
                replica.propose(b"%d" % number, patient=True)
                for number, replica in group.replicas.items()
            )
        )

        assert found
        for messages in found:
            assert any(isinstance(each, Heartbeat) for each in messages)


async def test_a_proposal_that_cannot_wait_takes_the_others_along(tmp_path: Path) -> None:
    settings = {"heartbeat_interval": 1.0, "election_timeout": 100.0}
    async with memory_group(tmp_path, **settings) as (group, _), TaskSet("test") as tasks:
        leader = await group.leader()
        patient = tasks.spawn(leader.propose(b"patient", patient=True), name="patient")
        await asyncio.sleep(0)

        await leader.propose(b"now")

        assert patient.done()
        await patient


@pytest.mark.parametrize("forwarded", [0, 3, 8])
async def test_eight_proposals_do_not_wait_for_a_heartbeat(tmp_path: Path, forwarded: int) -> None:
    settings = {"heartbeat_interval": 1.0, "election_timeout": 100.0}
    async with memory_group(tmp_path, **settings) as (group, network):
        leader = await group.leader()
        follower = next(each for each in group.replicas.values() if each is not leader)
        proposers = [follower] * forwarded + [leader] * (8 - forwarded)
        await asyncio.gather(*(each.propose(b"begin") for each in group.replicas.values()))
        found = sent_with_entries(network)

        for _ in range(5):  # A batch may meet a heartbeat by chance.
            await asyncio.gather(*(each.propose(b"renewal", patient=True) for each in proposers))

        assert sum(Heartbeat in map(type, messages) for messages in found) < len(found) / 2


async def test_a_single_member_does_not_wait_for_ever(tmp_path: Path) -> None:
    async with memory_group(tmp_path, size=1) as (group, _):
        leader = await group.leader()
        await leader.propose(b"begin")
        before = leader.applied_index

        await leader.propose(b"patient", patient=True)

        assert leader.applied_index > before
