"""How a replica reacts to what its transport reports."""

import itertools
from dataclasses import replace

import pytest

from podling.controlplane.raft.messages import AppendResponse, VoteRequest
from podling.controlplane.replica.errors import MemberRemoved
from podling.controlplane.replica.transport import SnapshotRefused
from tests.controlplane.replica.snapshotting.streams import stream
from tests.controlplane.replica.stage import (
    ELECTION,
    NEW_LEARNER,
    THREE,
    TICK,
    at,
    offer,
    settle,
    staged,
)


def connect(stage, *peers):
    for peer in peers:
        stage.link.connected |= {peer}
        stage.link.receiver.connected(peer)


@pytest.mark.parametrize(
    ("me", "peers", "first"), [(1, (2,), 0), (1, (2, 3), 0), (3, (1, 2), TICK)]
)
@staged
async def test_starting_members_campaign_in_turn_and_then_less_and_less_often(
    stage, me, peers, first
):
    await stage.start(me)
    connect(stage, *peers)
    await at(4.5)
    assert stage.times(VoteRequest) == [first + each for each in (0, 0.5, 1.25, 2.375, 4.0625)]
    await at(11)
    stage.take()
    await at(31)
    times = stage.times(VoteRequest)
    assert {later - earlier for earlier, later in itertools.pairwise(times)} == {ELECTION}


@pytest.mark.parametrize(("me", "peers", "times"), [(1, [4], [ELECTION]), (4, [1, 2], [])])
@staged
async def test_a_learner_neither_campaigns_nor_makes_a_majority(stage, me, peers, times):
    await stage.start(me, {**THREE.members, 4: replace(NEW_LEARNER, name="m4")})
    connect(stage, *peers)
    await at(3)
    assert stage.times(VoteRequest) == times


@staged
async def test_after_the_first_commit_only_the_election_timeout_starts_a_campaign(stage):
    await stage.start(3)
    connect(stage, 2)
    await stage.append(None)
    await stage.hear(VoteRequest(1, 3, 2, 1, 1, force=True))
    connect(stage, 1)
    await at(3)
    assert stage.times(VoteRequest) == [ELECTION]


@pytest.mark.parametrize(("me", "delay"), [(1, TICK / 8), (3, TICK * 5 / 8)])
@staged
async def test_the_survivors_of_each_dead_leader_campaign_in_turn(stage, me, delay):
    replica = await stage.follow(me=me)
    for second in (0, 1):
        stage.link.receiver.gone(4 - me)
        assert replica.leader == 2
        stage.link.receiver.gone(2)
        assert replica.leader == 0
        await at(second + 1)
        expected = [second + delay, second + delay + 0.5]
        assert stage.times(VoteRequest) == pytest.approx(expected, abs=0.001)
        await stage.append(None)
        stage.take()


@staged
async def test_lost_entries_are_sent_again_at_once(stage):
    replica = await stage.lead()
    await stage.call(replica.propose(b"a"))
    (lost,) = stage.take()
    stage.link.receiver.unreachable(2)
    await settle()
    assert stage.take() == [lost]


@pytest.mark.parametrize(("peer", "name"), [(2, "m2"), (0xAB, "member ab"), (0xCD, "member cd")])
@staged
async def test_a_member_that_is_told_of_its_removal_ends_and_names_the_source(
    stage, caplog, peer, name
):
    replica = await stage.follow(
        members={**THREE.members, 0xAB: NEW_LEARNER}, strict_reconfiguration=False
    )
    removal = await stage.call(replica.remove_member(1))
    await stage.confirm_read()
    stage.link.receiver.removed(peer)
    assert (await removal).removed == {1}
    assert stage.failures.pop() == (0, "m1", MemberRemoved)
    assert f"according to {name}, and" in caplog.text


@staged
async def test_a_member_that_applies_its_removal_stays_until_the_others_can_know_it(stage):
    replica = await stage.follow()
    await stage.append(THREE.with_removed(1))
    stage.link.receiver.removed(2)
    await at(1)
    await stage.append(THREE.with_removed(1).with_removed(3))
    await at(4)
    assert stage.failures.pop() == (1 + ELECTION, "m1", MemberRemoved)
    await replica.stop()
    with pytest.raises(MemberRemoved):
        await stage.start()


@staged
async def test_a_snapshot_of_an_earlier_term_is_refused(stage):
    await stage.follow()
    await stage.append(None, term=2)
    with pytest.raises(SnapshotRefused, match="earlier term"):
        await stage.link.receiver.snapshot_kept(offer(9)[0], 100)
    with pytest.raises(SnapshotRefused, match="earlier term"):
        await stage.install(9)


@staged
async def test_a_snapshot_of_committed_entries_is_acknowledged_without_a_transfer(stage):
    await stage.follow()
    assert await stage.link.receiver.snapshot_kept(offer(1)[0], 100) == 100
    await stage.install(1)
    assert (stage.snapshots(), stage.take()) == ([0], [AppendResponse(1, 2, 1, 1)])


@staged
async def test_a_part_of_a_snapshot_is_kept_until_the_replica_stops(stage):
    replica = await stage.follow()
    message, file = offer(2)
    with pytest.raises(SnapshotRefused):
        await stage.link.receiver.snapshot_offered(message, 0, len(file), stream(file[:50]))
    assert await stage.link.receiver.snapshot_kept(message, len(file)) == 50
    await replica.stop()
    assert stage.snapshots() == [0]
