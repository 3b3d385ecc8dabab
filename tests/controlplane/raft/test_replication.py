"""What a leader sends, and what it spares its followers."""

import pytest

from podling.controlplane.raft.messages import (
    AppendRequest,
    AppendResponse,
    Entry,
    EntryKind,
    HeartbeatResponse,
    InstallSnapshot,
    TimeoutNow,
)
from tests.controlplane.raft.nodes import THREE, acknowledge, leader, member, settle


def to(receiver, messages):
    return [each for each in messages if each.to == receiver]


def test_a_new_commit_index_is_sent_once_and_without_entries():
    node = leader(max_inflight_messages=1)
    for command in b"a", b"b":
        node.propose([command], 1)
        settle(node)
    (append,) = to(3, acknowledge(node, 2))
    assert (append.entries, append.previous_index, append.quiet) == ((), 2, True)

    node.propose([b"c"], 1)
    settle(node)
    assert to(3, acknowledge(node, 2)) == []  # It could commit no more of what it was sent.


def test_a_commit_index_may_be_held_back_until_the_next_entries():
    node = leader()
    node.propose([b"a"], 1)
    settle(node)
    node.step(AppendResponse(2, 1, 1, 2))
    ready = node.ready(hold_commit=True)
    node.advance(ready)
    assert not ready.messages

    node.propose([b"b"], 2)
    (append,) = to(3, settle(node))
    assert (append.commit, len(append.entries)) == (2, 1)


@pytest.fixture
def compacted():
    """A leader that has compacted entries which member 3 lacks, and has not heard from that."""
    node = leader()
    node.propose([b"a", b"b"], 1)
    settle(node)
    acknowledge(node, 2)
    node.snapshot_saved(node.snapshot_point(), 3)
    node.unreachable(3)
    node.raft.progress[3].active = False
    return node


def test_a_snapshot_goes_only_to_a_follower_that_answers_and_only_once(compacted):
    assert to(3, settle(compacted)) == []
    for _ in range(2):
        compacted.step(HeartbeatResponse(3, 1, 1, 0))
    assert [type(each) for each in to(3, settle(compacted))] == [InstallSnapshot]

    compacted.propose([b"c"], 2)
    assert [(each.to, type(each)) for each in settle(compacted)] == [(2, AppendRequest)]


def test_a_transfer_waits_until_its_target_has_the_whole_log():
    node = leader()
    node.propose([b"a", b"b"], 1)
    node.transfer_leadership(2)
    settle(node)
    node.step(AppendResponse(2, 1, 1, 2))
    assert TimeoutNow(1, 2, 1) not in settle(node)
    assert TimeoutNow(1, 2, 1) in acknowledge(node, 2)


def test_a_transfer_to_the_leader_itself_blocks_no_proposal():
    node = leader()
    node.transfer_leadership(1)
    assert node.propose([b"a"], 1).first_index == 2


def test_an_append_commits_nothing_beyond_its_own_entries():
    node = member(THREE)
    shared, stale = (Entry(index, 1, EntryKind.COMMAND, b"") for index in (1, 2))
    node.step(AppendRequest(2, 1, 1, 0, 0, (shared, stale), 0))
    node.step(AppendRequest(3, 1, 2, 0, 0, (shared,), 2))
    assert node.ready().committed == (shared,)
