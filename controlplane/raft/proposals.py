"""Appends proposed commands to the leader's log, or refuses them."""

from collections.abc import Sequence

from podling.controlplane.raft.messages import (
    ENTRY_OVERHEAD,
    NONE,
    Entry,
    EntryKind,
    ProposeConfiguration,
    ProposeRefused,
    ProposeRequest,
    Refusal,
)
from podling.controlplane.raft.state import Raft


class ProposalRefused(Exception):
    """A proposal was refused and nothing was appended. `reason` is the machine-readable cause."""

    def __init__(self, reason: Refusal, text: str) -> None:
        super().__init__(text)
        self.reason = reason


def append_commands(raft: Raft, commands: Sequence[bytes]) -> int:
    """LEADER: append `commands` to the log; return the index of the first.

    Raises ProposalRefused, with nothing appended, during a transfer or with too much uncommitted.
    """
    size = sum(map(len, commands)) + ENTRY_OVERHEAD * len(commands)
    check_takes(raft, size)
    first, term = raft.log.last_index + 1, raft.term
    raft.log.append(
        Entry(index, term, EntryKind.COMMAND, command)
        for index, command in enumerate(commands, start=first)
    )
    raft.uncommitted.add(raft.log.last_index, size)
    return first


def check_takes(raft: Raft, size: int) -> None:
    """LEADER: raise ProposalRefused unless entries totaling `size` bytes may be appended now."""
    if raft.transfer_target != NONE:
        raise ProposalRefused(Refusal.NOT_NOW, "leadership is being transferred")
    if raft.uncommitted and raft.uncommitted.size + size > raft.config.max_uncommitted_bytes:
        raise ProposalRefused(Refusal.NOT_NOW, "too many entries are waiting to be committed")


def handle_propose_request(raft: Raft, request: ProposeRequest) -> None:
    """LEADER: append the commands that a follower forwarded, if they were meant for this term."""
    try:
        append_commands(raft, request.commands)
    except ProposalRefused as error:
        refuse(raft, request, error.reason)


def refuse(
    raft: Raft, request: ProposeRequest | ProposeConfiguration, reason: Refusal = Refusal.NOT_NOW
) -> None:
    """Tell the sender of a forwarded request that the leader appended nothing."""
    raft.send(ProposeRefused(raft.id, request.sender, raft.term, request.request, reason))


def handle_propose_refused(raft: Raft, message: ProposeRefused) -> None:
    raft.outbox.refused.append((message.request, message.reason))
