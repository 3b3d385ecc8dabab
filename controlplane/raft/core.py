"""Dispatches Raft ticks and messages: checks the message's term, then calls its role's handler.

    higher term   become a follower in that term, then handle the message
    same term     handle the message
    lower term    drop it, with a reply if the sender needs one

So only messages of the current term are looked up in `HANDLERS`. There are two exceptions to the
first rule. Asking for a pre-vote, or granting one, changes nobody's term. And while the leader is
alive, a vote request is ignored unless it is part of a leadership transfer, so that a member which
was cut off or removed cannot depose the leader.
"""

from collections.abc import Callable, Mapping
from typing import Any

from podling.controlplane.raft import election, membership, proposals, read_index, replication
from podling.controlplane.raft.messages import (
    NONE,
    AppendRequest,
    AppendResponse,
    Heartbeat,
    HeartbeatResponse,
    InstallSnapshot,
    Message,
    ProposeConfiguration,
    ProposeRefused,
    ProposeRequest,
    ReadIndexRequest,
    ReadIndexResponse,
    TimeoutNow,
    TransferRequest,
    VoteRequest,
    VoteResponse,
)
from podling.controlplane.raft.state import Raft, Role

Handler = Callable[[Raft, Any], None]


def tick(raft: Raft) -> None:
    """Advance the member's timers by one tick."""
    if raft.role is Role.LEADER:
        election.tick_leader(raft)
    else:
        election.tick(raft)


def step(raft: Raft, message: Message) -> None:
    """Process one message from a peer."""
    if message.term > raft.term and not _enter_higher_term(raft, message):
        return
    if message.term < raft.term:
        _reject_stale_term(raft, message)
        return
    if isinstance(message, FROM_LEADER):
        _follow_leader(raft, message)
    handler = HANDLERS[raft.role].get(type(message))
    if handler is not None:
        handler(raft, message)


def _enter_higher_term(raft: Raft, message: Message) -> bool:
    """Move to a message's higher term, or return False if the message needs nothing more.

    A pre-vote request, and a response that grants it, carry a term that no member has entered yet.
    """
    if isinstance(message, VoteRequest):
        if election.in_lease(raft, message):
            return False
        if message.pre:
            election.handle_vote_request(raft, message)
            return False
    if isinstance(message, VoteResponse) and message.pre and message.granted:
        # This member asks for pre-votes only for the term after its own.
        if message.term == raft.term + 1:
            election.handle_vote_response(raft, message)
        return False
    leader = message.sender if isinstance(message, FROM_LEADER) else NONE
    raft.become_follower(message.term, leader)
    return True


def _reject_stale_term(raft: Raft, message: Message) -> None:
    """Drop a message from an older term, and reply if its sender would not otherwise learn the new
    one.
    """
    if isinstance(message, FROM_LEADER):
        # A leader that every follower ignores must find out that there is a higher term.
        raft.send(HeartbeatResponse(raft.id, message.sender, raft.term))
    elif isinstance(message, VoteRequest) and message.pre:
        raft.send(VoteResponse(raft.id, message.sender, raft.term, granted=False, pre=True))
    elif isinstance(message, ProposeRequest | ProposeConfiguration):
        # The refusal tells the sender that nothing was appended, so it can safely propose again.
        proposals.refuse(raft, message)


def _follow_leader(raft: Raft, message: Message) -> None:
    """Accept the sender as the leader of the current term, and postpone the next election."""
    if raft.role is Role.LEADER:
        raise AssertionError(
            f"members {raft.id} and {message.sender} both lead in term {raft.term}"
        )
    if raft.role is not Role.FOLLOWER:
        raft.become_follower(raft.term, message.sender)
    raft.leader = message.sender
    raft.election_elapsed = 0


FROM_LEADER = (AppendRequest, Heartbeat, InstallSnapshot)
"""The messages that make their receiver follow the sender."""

_ANY_ROLE: Mapping[type[Message], Handler] = {
    VoteRequest: election.handle_vote_request,
    ProposeRequest: proposals.refuse,
    ProposeConfiguration: proposals.refuse,
    ProposeRefused: proposals.handle_propose_refused,
    ReadIndexResponse: read_index.handle_read_index_response,
}
_FOLLOWER: Mapping[type[Message], Handler] = {
    **_ANY_ROLE,
    AppendRequest: replication.handle_append_request,
    Heartbeat: replication.handle_heartbeat,
    InstallSnapshot: replication.handle_install_snapshot,
    TimeoutNow: election.handle_timeout_now,
}
_CANDIDATE: Mapping[type[Message], Handler] = {
    **_ANY_ROLE,
    VoteResponse: election.handle_vote_response,
}
_LEADER: Mapping[type[Message], Handler] = {
    **_ANY_ROLE,
    AppendResponse: replication.handle_append_response,
    HeartbeatResponse: read_index.handle_heartbeat_response,
    ProposeRequest: proposals.handle_propose_request,
    ProposeConfiguration: membership.handle_propose_configuration,
    ReadIndexRequest: read_index.handle_read_index_request,
    TransferRequest: election.handle_transfer_request,
}
HANDLERS: Mapping[Role, Mapping[type[Message], Handler]] = {
    Role.FOLLOWER: _FOLLOWER,
    Role.PRE_CANDIDATE: _CANDIDATE,
    Role.CANDIDATE: _CANDIDATE,
    Role.LEADER: _LEADER,
}
"""The message handlers of each role. A message without a handler in the current role is dropped."""
