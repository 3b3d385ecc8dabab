"""Messages and reports that arrive when the core has moved on, or are not meant for it."""

import pytest

from podling.controlplane.raft.messages import AppendResponse, Heartbeat, TimeoutNow, VoteResponse
from podling.controlplane.raft.progress import Progress, Window
from podling.controlplane.raft.proposals import ProposalRefused
from podling.controlplane.raft.state import Role
from tests.controlplane.raft.nodes import THREE, acknowledge, leader, member, settle, voters
from tests.controlplane.raft.status_text import describe_status


def test_votes_and_pre_votes_do_not_count_for_each_other():
    node = member(THREE)
    node.step(TimeoutNow(2, 1, 0))
    settle(node)
    node.step(VoteResponse(2, 1, 1, True, pre=True))
    assert (node.role, node.term) == (Role.CANDIDATE, 1)
    node.campaign_now()
    node.step(VoteResponse(2, 1, 1, True))
    node.step(VoteResponse(3, 1, 3, True, pre=True))
    assert (node.role, node.term) == (Role.PRE_CANDIDATE, 1)


@pytest.mark.parametrize("pre", [False, True])
def test_any_response_of_a_later_term_but_a_granted_pre_vote_raises_the_term(pre):
    node = leader()
    node.step(VoteResponse(2, 1, 5, not pre, pre))
    assert (node.role, node.term, node.leader) == (Role.FOLLOWER, 5, 0)


@pytest.mark.parametrize(
    "message", [Heartbeat(2, 3, 5, 0), Heartbeat(1, 1, 5, 0), AppendResponse(2, 1, 1, 2)]
)
def test_a_misdirected_or_impossible_message_changes_nothing(message):
    node = leader()
    before = describe_status(node)
    node.step(message)
    node.forget_leader()
    assert (describe_status(node), node.ready()) == (before, None)


@pytest.mark.parametrize(("lost", "successor"), [([], 3), ([3], 4), ([3, 4], 2)])
def test_the_successor_is_reachable_first_and_up_to_date_second(lost, successor):
    node = leader(voters(1, 2, 3, 4))
    node.propose([b"a"], 1)
    acknowledge(node, 3, 4)
    for peer in lost:
        node.unreachable(peer)
    node.step_down()
    assert settle(node) == [TimeoutNow(1, successor, 1)]


def test_no_change_begins_between_the_two_steps_of_a_joint_one():
    node = leader()
    node.propose_configuration(THREE, voters(1), 1)
    settle(node)
    node.step(AppendResponse(2, 1, 1, 2))
    with pytest.raises(ProposalRefused, match="another change"):
        node.propose_configuration(node.configuration, voters(1, 4), 2)


def test_an_older_snapshot_that_is_saved_late_takes_nothing_back():
    node = leader(voters(1))
    older = node.snapshot_point()
    node.propose([b"a"], 1)
    settle(node)
    newer = node.snapshot_point()
    node.snapshot_saved(newer, 2)
    node.snapshot_saved(older, 1)
    assert (node.raft.log.snapshot, node.raft.log.first_index, node.snapshot_point()) == (
        newer,
        3,
        None,
    )


def test_a_follower_without_entries_starts_over_after_a_failed_snapshot():
    progress = Progress(9, Window(1, 1))
    progress.become_snapshot(5)
    progress.snapshot_ended(False)
    assert progress.next_index == 1
    progress.acknowledge(0)
    progress.acknowledge(5)
    assert progress.next_index == 6
