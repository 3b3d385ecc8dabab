"""ReadIndex: linearizable reads without a log entry (thesis 6.4).

A read may be served at the commit index from when it was requested, once a majority has confirmed
that the leader still leads. All reads that arrive during one round of confirmation share the next
round, so a thousand of them cost two messages per follower.
"""

from podling.controlplane.raft.messages import (
    HeartbeatResponse,
    ReadIndexRequest,
    ReadIndexResponse,
)
from podling.controlplane.raft.quorum import has_quorum
from podling.controlplane.raft.replication import broadcast_heartbeat, resume_replication
from podling.controlplane.raft.state import Raft


def add(raft: Raft, member: int, request: int) -> None:
    """LEADER: queue a read request from `member`, which is this member or a follower."""
    raft.reads.waiting.append((member, request))


def handle_read_index_request(raft: Raft, message: ReadIndexRequest) -> None:
    add(raft, message.sender, message.request)


def handle_read_index_response(raft: Raft, message: ReadIndexResponse) -> None:
    raft.outbox.reads.append((message.request, message.index))


def flush(raft: Raft) -> None:
    """LEADER: start a confirmation round for the waiting reads, unless one is in progress.

    A leader does not know the latest commit index until an entry of its own term is committed.
    """
    reads = raft.reads
    if reads.confirming:
        # The quorum may now be smaller than when the round began.
        _answer_if_confirmed(raft)
    if reads.confirming or not reads.waiting or not raft.has_committed_in_term:
        return
    reads.confirming, reads.waiting = reads.waiting, []
    reads.round += 1
    reads.index = raft.log.committed
    reads.confirmed = {raft.id}
    broadcast_heartbeat(raft)
    _answer_if_confirmed(raft)


def handle_heartbeat_response(raft: Raft, response: HeartbeatResponse) -> None:
    """LEADER: resume replication to the follower, and count its response for the read round it
    echoes.
    """
    resume_replication(raft, response.sender)
    if raft.reads.confirming and response.round == raft.reads.round:
        raft.reads.confirmed.add(response.sender)
        _answer_if_confirmed(raft)


def _answer_if_confirmed(raft: Raft) -> None:
    reads = raft.reads
    if not has_quorum(raft.configuration, reads.confirmed):
        return
    for member, request in reads.confirming:
        if member == raft.id:
            raft.outbox.reads.append((request, reads.index))
        else:
            raft.send(ReadIndexResponse(raft.id, member, raft.term, request, reads.index))
    reads.confirming = []
