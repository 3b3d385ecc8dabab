"""A read is confirmed only by heartbeats that were sent after it had arrived."""

from podling.controlplane.raft.messages import HeartbeatResponse, TimeoutNow, VoteResponse
from podling.controlplane.raft.state import Role
from tests.controlplane.raft.nodes import leader, settle


def reads_after(node, *, member, heartbeat_round):
    node.step(HeartbeatResponse(member, 1, node.term, heartbeat_round))
    reads = []
    while (ready := node.ready()) is not None:
        node.advance(ready)
        reads += [request for request, _ in ready.reads]
    return reads


def test_a_late_response_to_an_earlier_round_confirms_no_read():
    node = leader()
    node.read_index(7)
    settle(node)
    assert reads_after(node, member=2, heartbeat_round=1) == [7]
    node.read_index(8)
    settle(node)
    assert reads_after(node, member=3, heartbeat_round=1) == []
    assert reads_after(node, member=3, heartbeat_round=2) == [8]


def test_a_read_of_an_earlier_term_is_not_confirmed_in_a_later_one():
    """Another leader may have committed more before the read arrived."""
    node = leader()
    node.read_index(7)
    settle(node)
    node.step(TimeoutNow(2, 1, 2))
    settle(node)
    node.step(VoteResponse(2, 1, 3, granted=True))
    assert node.role is Role.LEADER
    assert reads_after(node, member=2, heartbeat_round=1) == []
