"""The edges of a core's settings, and of the limits that they set."""

import contextlib
import random
from dataclasses import replace

import pytest

from podling.controlplane.raft.config import Config
from podling.controlplane.raft.messages import (
    AppendResponse,
    Heartbeat,
    SnapshotMeta,
    TimeoutNow,
    VoteRequest,
    VoteResponse,
)
from podling.controlplane.raft.proposals import ProposalRefused
from podling.controlplane.raft.rawnode import RawNode
from podling.controlplane.raft.storage import StoredState
from tests.controlplane.raft.nodes import THREE, leader, member, settle, voters


@pytest.mark.parametrize(
    "wrong",
    [
        {"member_id": 0},
        {"heartbeat_ticks": 0},
        {"heartbeat_ticks": 2},
        {"max_inflight_messages": 0},
    ],
)
def test_one_step_beyond_the_smallest_settings_is_refused(wrong):
    smallest = Config(1, 2, 1, max_inflight_messages=1)
    with pytest.raises(ValueError, match="must be"):
        replace(smallest, **wrong)


@pytest.mark.parametrize(("ticks", "timeouts"), [(2, {2}), (7, {7, 8, 9})])
def test_an_election_timeout_is_up_to_half_as_long_again(ticks, timeouts):
    node = RawNode(Config(1, ticks, 1), StoredState(SnapshotMeta(0, 0, THREE)), random.Random(1))
    seen = set()
    for _ in range(30):
        seen.add(next(count for count in range(1, 99) if node.tick()))
        settle(node)
    assert seen == timeouts


@pytest.mark.parametrize(("ticks", "answers"), [(9, 0), (10, 1)])
def test_a_lease_lasts_exactly_one_election_timeout(ticks, answers):
    node = member(THREE)
    node.step(Heartbeat(2, 1, 1, 0))
    for _ in range(ticks):
        node.tick()
    settle(node)
    node.step(VoteRequest(3, 1, 2, 0, 0, pre=True))
    assert settle(node) == [VoteResponse(1, 3, 2, True, pre=True)] * answers


def test_uncommitted_bytes_count_only_within_their_term():
    node = leader(max_uncommitted_bytes=100)
    for term in (2, 3):
        node.propose([bytes(28)], 1)
        node.propose([b"", b""], 2)
        with pytest.raises(ProposalRefused):
            node.propose([b""], 3)
        node.step_down()
        node.step(TimeoutNow(2, 1, term - 1))
        node.step(VoteResponse(2, 1, term, True))
        settle(node)


def test_committed_entries_are_handed_out_within_both_limits():
    node = leader(max_committed_entries=3, max_committed_bytes=100)
    node.propose([bytes(26)] * 2 + [b""] * 4, 1)
    settle(node)
    node.step(AppendResponse(2, 1, 1, 7))
    assert [len(ready.committed) for ready in iter(node.ready, None)] == [2, 3, 1]


@pytest.mark.parametrize("lag", [2, 3])
def test_a_learner_may_lag_by_exactly_the_limit(lag):
    node = leader(voters(1, learners={2}), max_learner_lag=2)
    node.propose([b""] * lag, 1)
    with pytest.raises(ProposalRefused) if lag > 2 else contextlib.nullcontext():
        node.propose_configuration(node.configuration, voters(1, 2), 2)
