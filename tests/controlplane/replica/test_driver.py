"""What a replica sends and answers, and exactly when."""

import asyncio
import logging
from dataclasses import replace

import pytest

from podling.controlplane.raft.configuration_entry import UnknownConfiguration
from podling.controlplane.raft.log import EntriesLost
from podling.controlplane.raft.messages import (
    AppendRequest,
    AppendResponse,
    Entry,
    EntryKind,
    Heartbeat,
    ProposeRefused,
    ProposeRequest,
    ReadIndexRequest,
    ReadIndexResponse,
    TimeoutNow,
    TransferRequest,
    VoteRequest,
)
from podling.controlplane.raft.state import Role
from podling.controlplane.replica.errors import ProposalTimeout, ReplicaStopped
from podling.controlplane.replica.proposals import UnknownEnvelope
from podling.controlplane.wal.errors import REPLACE_MEMBER
from tests.controlplane.replica.stage import (
    ALONE,
    ELECTION,
    NEW_LEARNER,
    NEWCOMER,
    THREE,
    TICK,
    at,
    enveloped,
    now,
    outcome,
    settle,
    staged,
)


def batches(stage):
    """The time and the number of entries of each append to member 2."""
    return [
        (when, len(each.entries))
        for when, each in stage.link.sent
        if isinstance(each, AppendRequest) and each.to == 2
    ]


@staged
async def test_a_write_is_acknowledged_when_it_is_on_disk_and_so_is_its_repetition(stage):
    await stage.follow()
    stage.slow_disk(0.1)
    await stage.append(None)
    await stage.append()
    await at(0.2)
    assert stage.link.sent == [(0.1, AppendResponse(1, 2, 1, 2))] * 2


@staged
async def test_a_leader_commits_as_soon_as_its_own_disk_completes_the_majority(stage):
    replica = await stage.lead()
    stage.slow_disk(0.1)
    write = await stage.call(replica.propose(b"a"))
    await stage.acknowledge(2)
    assert (await write, now()) == ((1, b"a"), 0.1)


@staged
async def test_a_long_backlog_is_applied_in_several_turns_without_a_pause(stage):
    replica = await stage.follow()
    await stage.append(*[enveloped(b"a")] * 600, commit=False)
    stage.link.receiver.received([Heartbeat(2, 1, 1, 601)])
    assert replica.unapplied == 600
    await asyncio.sleep(0)
    assert 0 < replica.unapplied < 600
    await settle()
    assert (replica.unapplied, replica.applied_index, len(stage.ledger.commands)) == (0, 601, 600)


@staged
async def test_requests_wait_for_a_leader_and_go_out_as_soon_as_there_is_one(stage):
    replica = await stage.start()
    await stage.calls([replica.propose(b"a"), replica.read_index()])
    await at(0.3)
    await stage.hear(Heartbeat(2, 1, 1, 0))
    assert stage.times(ProposeRequest) == stage.times(ReadIndexRequest)[:1] == [0.3]


@pytest.mark.parametrize("patient", [False, True])
@staged
async def test_a_refused_proposal_is_forwarded_again_at_the_next_tick(stage, patient):
    replica = await stage.follow()
    write = await stage.call(replica.propose(b"a", patient=patient))
    (first,) = stage.take()
    assert first.patient == patient
    await stage.hear(ProposeRefused(2, 1, 1, first.request))
    await stage.hear(Heartbeat(2, 1, 1, 1, quiet=True))
    await at(1)
    assert stage.link.sent == [(TICK, replace(first, request=first.request + 1))]
    await stage.append(*first.commands)
    assert outcome(write) == (1, b"a")


@staged
async def test_a_proposal_is_repeated_only_once_an_entry_of_a_later_term_is_applied(stage):
    replica = await stage.follow()
    await stage.call(replica.propose(b"a"))
    (first,) = stage.take()
    await stage.append(enveloped(b"other"), term=2, commit=False)
    assert stage.take(ProposeRequest) == []
    await stage.hear(Heartbeat(2, 1, 2, 2))
    assert stage.take(ProposeRequest) == [replace(first, term=2, request=first.request + 1)]


@staged
async def test_an_unanswered_read_is_repeated_after_half_a_second_and_to_a_new_leader(stage):
    replica = await stage.follow()
    await at(0.1)
    read = await stage.call(replica.read_index())
    await at(0.8)
    await stage.hear(Heartbeat(2, 1, 2, 1))
    assert stage.times(ReadIndexRequest) == [0.1, 0.75, 0.8]
    await stage.confirm_read(2)
    assert outcome(read) == "waiting"
    await stage.append(None, term=2)
    assert outcome(read) == 2


@pytest.mark.parametrize("commit", [1, 2])
@staged
async def test_a_read_that_came_during_another_is_asked_for_when_that_is_answered(stage, commit):
    replica = await stage.follow()
    await stage.append(enveloped(b"a"), commit=False)
    first = await stage.call(replica.read_index())
    second = await stage.call(replica.read_index())
    (asked,) = stage.take(ReadIndexRequest)
    await stage.hear(Heartbeat(2, 1, 1, commit), ReadIndexResponse(2, 1, 1, asked.request, 1))
    await at(0.3)
    assert (outcome(first), outcome(second)) == (1, "waiting")
    assert stage.times(ReadIndexRequest) == [0]


@staged
async def test_proposals_gather_behind_a_batch_and_wait_briefly_for_as_many_again(stage):
    replica = await stage.lead()
    await at(0.1)
    for _ in range(5):
        await stage.call(replica.propose(b"a"))
    await at(0.102)
    await stage.acknowledge(2)
    await stage.acknowledge(2)
    await stage.call(replica.propose(b"a"))
    await at(0.2)
    assert [each for each in batches(stage) if each[1]] == [(0.1, 1), (0.102, 4), (0.103, 1)]


@staged
async def test_a_tick_sends_all_proposals_in_messages_of_the_configured_size(stage):
    replica = await stage.lead(max_append_bytes=300)
    await stage.calls(replica.propose(bytes(100), patient=True) for _ in range(5))
    await at(0.3)
    assert batches(stage) == [(TICK, 2), (TICK, 2), (TICK, 1)]


@pytest.mark.parametrize(
    ("own", "forwarded", "delay"),
    [(1, 0, TICK), (0, 1, TICK), (3, 4, TICK), (4, 4, 0), (8, 0, 0), (0, 8, 0)],
)
@staged
async def test_patient_proposals_go_with_the_next_heartbeat_unless_eight_wait(
    stage, own, forwarded, delay
):
    replica = await stage.lead()
    for start in (0, TICK):
        await stage.hear(
            *(ProposeRequest(3, 1, 1, n, (enveloped(b"a"),), True) for n in range(forwarded))
        )
        await stage.calls(replica.propose(b"a", patient=True) for _ in range(own))
        await at(start + TICK)
        assert batches(stage) == [(start + delay, own + forwarded)]
        assert stage.times(Heartbeat) == [start + TICK]
        await stage.acknowledge(2, 3)
        stage.take()


@staged
async def test_an_urgent_proposal_takes_the_patient_ones_along(stage):
    replica = await stage.lead()
    await stage.call(replica.propose(b"a", patient=True))
    await stage.call(replica.propose(b"b"))
    assert batches(stage) == [(0, 2)]


@staged
async def test_a_single_member_writes_patient_proposals_at_its_tick(stage):
    replica = await stage.start(members=ALONE)
    assert (await replica.propose(b"a", patient=True), now()) == ((1, b"a"), TICK)


@staged
async def test_a_full_batch_waits_for_the_end_of_a_transfer(stage):
    replica = await stage.lead()
    await stage.hear(TransferRequest(3, 1, 1, 3))
    await stage.calls(replica.propose(b"a", patient=True) for _ in range(8))
    await at(3)
    assert batches(stage) == [(ELECTION, 8)]


@staged
async def test_a_leader_takes_uncommitted_bytes_for_two_members(stage):
    await stage.lead(max_inflight_bytes=100)
    await stage.hear(*(ProposeRequest(2, 1, 1, n, (bytes(76),)) for n in (1, 2, 3)))
    assert stage.take(ProposeRefused) == [ProposeRefused(1, 2, 1, 3)]


@pytest.mark.parametrize(("asked", "delay"), [((), 0.003), ([ReadIndexRequest(3, 1, 1, 7)], 0)])
@staged
async def test_a_commit_notice_waits_for_the_next_write_unless_a_follower_has_clients(
    stage, asked, delay
):
    replica = await stage.lead()
    await stage.call(replica.propose(b"a"))
    await stage.hear(*asked)
    await stage.acknowledge(2)
    await at(0.1)
    assert batches(stage) == [(0, 1), (delay, 0)]


@staged
async def test_a_leader_whose_disk_hangs_hands_over_and_campaigns_only_after_the_write(
    stage, caplog
):
    replica = await stage.lead()
    await at(0.1)
    stage.slow_disk(8)
    write = await stage.call(replica.propose(b"a"))
    await stage.acknowledge(2, 3)
    assert outcome(write) == (1, b"a")
    await at(10)
    assert stage.times(TimeoutNow) == [2.5]
    assert stage.times(VoteRequest) == [10]
    assert [each.message for each in caplog.records if each.levelno > logging.INFO] == [
        "m1: the disk has not finished a write for 2.0 s",
        "m1 is stepping down because it cannot write to its disk",
        "m1: the disk is writing again",
    ]


@staged
async def test_a_follower_whose_disk_hangs_keeps_applying_and_never_campaigns(stage, caplog):
    replica = await stage.follow()
    stage.slow_disk(9)
    for second in (1, 2, 3):
        await stage.append(None)
        await at(second)
    await stage.append(None)
    await stage.hear(TimeoutNow(2, 1, 1))
    stage.link.receiver.gone(2)
    await at(8)
    assert (replica.status().role, replica.applied_index, stage.link.sent) == ("follower", 5, [])
    assert "stepping down" not in caplog.text


@staged
async def test_the_only_voter_waits_for_its_disk_and_keeps_its_learner_informed(stage):
    replica = await stage.start(members={**ALONE, 2: NEW_LEARNER})
    stage.slow_disk(3.1)
    assert await replica.propose(b"late") == (1, b"late")
    assert stage.times(Heartbeat) == [TICK * n for n in range(1, 13)]


@staged
async def test_a_snapshot_replaces_the_state_and_the_members_and_settles_what_waited(stage):
    replica = await stage.follow()
    write, read = await stage.calls([replica.propose(b"a"), replica.read_index()])
    await stage.confirm_read(9)
    two = THREE.with_removed(3)
    await stage.install(9, two)
    assert (outcome(write), outcome(read)) == (ProposalTimeout, 9)
    assert (stage.ledger.commands, replica.applied_index) == ([b"restored"], 9)
    assert replica.membership == stage.link.members == two
    assert stage.take() == [AppendResponse(1, 2, 1, 9)]


@staged
async def test_a_member_is_reached_from_its_entry_on_and_until_its_removal_is_committed(stage):
    replica = await stage.follow()
    four = THREE.with_added(4, NEWCOMER)
    await stage.append(four, commit=False)
    assert stage.link.members == stage.link.receiver.membership == four
    assert replica.membership == THREE
    await stage.append(four.with_removed(3), commit=False)
    assert stage.link.members == replace(four, version=2)
    await stage.append()
    assert stage.link.members == replica.membership == four.with_removed(3)


@pytest.mark.parametrize(
    ("message", "error", "has_traceback"),
    [
        (Heartbeat(2, 1, 1, 9), EntriesLost, False),
        (
            AppendRequest(2, 1, 1, 1, 1, (Entry(2, 1, EntryKind.COMMAND, b""),), 2),
            UnknownEnvelope,
            True,
        ),
        (
            AppendRequest(2, 1, 1, 1, 1, (Entry(2, 1, EntryKind.CONFIGURATION, b""),), 1),
            UnknownConfiguration,
            True,
        ),
    ],
)
@staged
async def test_after_a_failure_all_requests_end_and_nothing_more_is_sent(
    stage, caplog, message, error, has_traceback
):
    replica = await stage.follow()
    change = await stage.call(replica.publish("new", ()))
    await stage.confirm_read()
    calls = await stage.calls([replica.propose(b"a"), replica.read_index()])
    stage.take()
    stage.link.receiver.received([])
    await stage.hear(message)
    assert list(map(outcome, [change, *calls])) == [
        ProposalTimeout,
        ProposalTimeout,
        ReplicaStopped,
    ]
    await stage.hear(Heartbeat(2, 1, 1, 1), Heartbeat(2, 1, 1, 9))
    stage.link.receiver.gone(2)
    await at(5)
    assert (stage.link.sent, replica.node.role) == ([], Role.FOLLOWER)
    assert stage.failures.pop() == (0, "m1", error)
    assert bool(caplog.records[-1].exc_info) == has_traceback
    assert (REPLACE_MEMBER in caplog.text) == (error is EntriesLost)
    with pytest.raises(ReplicaStopped):
        replica.status()


@staged
async def test_each_change_of_term_or_leader_is_logged_once(stage, caplog):
    caplog.set_level("INFO")
    await stage.lead(members={**THREE.members, 0xAB: NEW_LEARNER})
    for term, leader in enumerate([2, 2, 0xAB, 0xCD], 2):
        await stage.hear(Heartbeat(leader, 1, term, 0))
    assert caplog.messages == [
        "m1 is candidate in term 1, leader unknown",
        "m1 is leader in term 1, leader m1",
        "m1 is follower in term 2, leader m2",
        "m1 is follower in term 3, leader m2",
        "m1 is follower in term 4, leader ab",
        "m1 is follower in term 5, leader cd",
    ]
    caplog.set_level("DEBUG")
    await stage.hear(Heartbeat(2, 1, 6, 0))
    assert "send 1->2 HeartbeatResponse term=6" in caplog.text


@staged
async def test_a_candidate_leads_as_soon_as_its_own_vote_is_on_disk(stage):
    replica = await stage.start(members=ALONE)
    assert (replica.leads, now()) == (True, 0)


@staged
async def test_a_follower_forwards_proposals_in_messages_of_the_configured_size(stage):
    replica = await stage.follow(max_append_bytes=300)
    await stage.calls(replica.propose(bytes(100)) for _ in range(5))
    await at(0.1)
    assert [(when, len(each.commands)) for when, each in stage.link.sent] == [
        (0, 2),
        (0.005, 2),
        (0.01, 1),
    ]


@staged
async def test_a_write_that_ends_after_the_stop_is_not_acknowledged(stage):
    replica = await stage.follow()
    stage.slow_disk(0.1)
    await stage.append(None)
    await replica.stop()
    assert stage.link.sent == []
