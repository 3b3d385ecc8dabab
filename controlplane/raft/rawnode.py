"""The interface of the Raft core: events go in, and a `Ready` comes out.

Ticks, messages and proposals only change memory. `ready` collects all that they have caused since
its last call, and hands each piece of work out once. The driver reports back twice, independently:

    advance(ready)       the committed entries are applied
    persisted(number)    the writes are on disk, which may be several Readies later

So the core keeps working while the disk does. That is safe because nothing counts before it is
durable: acknowledgments and votes wait in `messages_after_persist`, and the member's own vote and
entries count toward a majority only in `persisted`. The package's docstring has the driver's loop.
"""

from collections import deque
from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple

from podling.controlplane.raft import core, election, membership, proposals, read_index, replication
from podling.controlplane.raft.config import Config
from podling.controlplane.raft.messages import (
    NONE,
    Entry,
    HardState,
    Message,
    ProposeConfiguration,
    ProposeRequest,
    ReadIndexRequest,
    Refusal,
    SnapshotMeta,
    TransferRequest,
    VoteResponse,
)
from podling.controlplane.raft.proposals import ProposalRefused
from podling.controlplane.raft.quorum import Configuration
from podling.controlplane.raft.state import Outbox, Raft, Role
from podling.controlplane.raft.storage import StoredState

if TYPE_CHECKING:
    import random

__all__ = ["ProposalRefused", "Proposed", "RawNode", "Ready"]


class Ready(NamedTuple):
    """One batch of the core's output: state to persist, messages to send and entries to apply."""

    number: int
    """An increasing number that identifies this Ready in `persisted`."""
    role: Role
    term: int
    leader: int
    hard_state: HardState | None
    """The hard state to write; None if it has no change that must be written."""
    snapshot: SnapshotMeta | None
    """A snapshot from the leader, whose file is already on disk. It invalidates the log on disk,
    and the state machine must be restored from it before `committed` is applied.
    """
    entries: tuple[Entry, ...]
    """The entries to write. They replace whatever the log on disk has from the first one's index
    on.
    """
    messages: tuple[Message, ...]
    """The messages to send immediately, before or during the disk write."""
    messages_after_persist: tuple[Message, ...]
    """The messages to send once this Ready and all earlier ones are on disk."""
    committed: tuple[Entry, ...]
    """The committed entries to apply, in this order."""
    reads: tuple[tuple[int, int], ...]
    """(request, index): reads that may be answered once `index` is applied."""
    refused: tuple[tuple[int, Refusal], ...]
    """(request, reason): forwarded requests of which the leader appended nothing."""
    configuration: Configuration | None
    """The configuration in force, if it has changed since the last Ready. It may be uncommitted and
    later rolled back; committed ones arrive in `committed`.
    """

    @property
    def must_persist(self) -> bool:
        """Whether there is anything to write."""
        return bool(self.entries) or self.hard_state is not None or self.snapshot is not None


class Proposed(NamedTuple):
    """The term and log position of accepted proposals."""

    term: int
    """The term in which the proposals are committed, if they ever are."""
    first_index: int
    """The index of the first entry; 0 if the proposals were forwarded to the leader."""


class RawNode:
    """One Raft member. Single-threaded: every method returns immediately, and none may be
    reentered.
    """

    def __init__(self, config: Config, stored: StoredState, rng: random.Random) -> None:
        self.raft = Raft(config, stored, rng)
        """The member's state. Others may only read it, as tests and `describe` do."""
        self._number = 0
        """The sequence number of the last Ready that was handed out."""
        self._writing = 0
        """The sequence number of the last Ready that has something to persist."""
        self._persisted = 0
        """The last Ready that is on disk. A write is outstanding while this is below `_writing`."""
        # What the driver already has, so that a Ready carries only changes.
        self._last_hard_state = stored.hard_state
        self._last_configuration = self.raft.configuration
        self._own_votes: deque[tuple[int, VoteResponse]] = deque()
        """Votes for this member itself, with the number of the Ready that writes them."""

    @property
    def role(self) -> Role:
        return self.raft.role

    @property
    def term(self) -> int:
        return self.raft.term

    @property
    def leader(self) -> int:
        """Id of the leader, `NONE` if unknown."""
        return self.raft.leader

    @property
    def configuration(self) -> Configuration:
        """The configuration in force, which is the newest one in the log."""
        return self.raft.configuration

    def tick(self) -> bool:
        """Advance time by one tick, and return whether that produced any work.

        Messages that arrived before the tick must be stepped first.
        """
        raft = self.raft
        before = (raft.role, raft.term, raft.leader)
        core.tick(raft)
        return bool(raft.outbox.messages) or before != (raft.role, raft.term, raft.leader)

    def step(self, message: Message) -> None:
        """Process a message from a peer, however late or out of order it is."""
        if message.to == self.raft.id and message.sender != self.raft.id:
            core.step(self.raft, message)

    def campaign_now(self) -> None:
        """Stand for election (with a pre-vote) without waiting, unless there is a leader."""
        if self.raft.leader == NONE:
            election.campaign(self.raft)

    def forget_leader(self) -> None:
        """Presume that the leader has died, and so grant pre-votes without awaiting the timeout.

        A mistake is harmless unless a majority makes it: the leader's next message corrects it.
        """
        if self.raft.role is Role.FOLLOWER:
            self.raft.leader = NONE

    def propose(
        self, commands: Sequence[bytes], request: int, *, patient: bool = False
    ) -> Proposed:
        """Append `commands`, or forward them to the leader under the number `request`.

        `patient` tells the leader's driver that they may wait for its next heartbeat. Raises
        ProposalRefused, with nothing written, if there is no leader or it accepts nothing now.
        Forwarded commands may still be refused later, in which case `Ready.refused` has their
        number.
        """
        raft = self.raft
        if raft.role is Role.LEADER:
            return Proposed(raft.term, proposals.append_commands(raft, commands))
        self._check_leader()
        raft.send(
            ProposeRequest(raft.id, raft.leader, raft.term, request, tuple(commands), patient)
        )
        return Proposed(raft.term, 0)

    def propose_configuration(
        self, base: Configuration, proposed: Configuration, request: int
    ) -> Proposed:
        """Change the configuration from `base` to `proposed`, or forward that to the leader as
        `request`.

        Raises ProposalRefused, with nothing written, if `base` is not in force, another change is
        in progress, or the change is invalid. A forwarded change may still be refused later. The
        change is in force once appended, and complete when an entry with `proposed` appears in
        `Ready.committed`. If more than one voter changes, a joint configuration comes first, and
        its entry is `first_index`.
        """
        raft = self.raft
        if raft.role is Role.LEADER:
            return Proposed(raft.term, membership.change(raft, base, proposed))
        self._check_leader()
        raft.send(ProposeConfiguration(raft.id, raft.leader, raft.term, request, base, proposed))
        return Proposed(raft.term, 0)

    def _check_leader(self) -> None:
        if self.raft.leader == NONE:
            raise ProposalRefused(Refusal.NOT_NOW, "no leader is known")

    def read_index(self, request: int) -> bool:
        """Request a read index. It arrives in `Ready.reads`, or never if the leader changes.

        Returns False if no leader is known.
        """
        raft = self.raft
        if raft.role is Role.LEADER:
            read_index.add(raft, raft.id, request)
        elif raft.leader != NONE:
            raft.send(ReadIndexRequest(raft.id, raft.leader, raft.term, request))
        return raft.leader != NONE

    def transfer_leadership(self, target: int = NONE) -> None:
        """Request a leadership transfer to `target` (`NONE`: the most up-to-date voter), from any
        member.

        The leader ignores the request unless the target is a voter and will remain one.
        """
        raft = self.raft
        request = TransferRequest(raft.id, raft.leader, raft.term, target)
        if raft.role is Role.LEADER:
            election.handle_transfer_request(raft, request)
        elif raft.leader != NONE:
            raft.send(request)

    def unreachable(self, peer: int) -> None:
        """Report that messages to `peer` were lost."""
        replication.report_unreachable(self.raft, peer)

    def snapshot_sent(self, peer: int, ok: bool) -> None:
        """Report that sending a snapshot to `peer` has ended, and whether it succeeded."""
        replication.report_snapshot(self.raft, peer, ok)

    def snapshot_point(self) -> SnapshotMeta | None:
        """Return the metadata for a snapshot of the currently applied state, or None if none can be
        taken.

        It is None if nothing new has been applied, or if applied entries are not yet on this
        member's disk, because a snapshot file must not be ahead of the log beside it. It is also
        None until a member that has joined knows the configuration at that point.
        """
        log = self.raft.log
        term = log.term(log.applied)
        if log.applied > log.stable or log.applied <= log.snapshot.index or term is None:
            return None
        configuration = log.configurations.at(log.applied)
        return SnapshotMeta(log.applied, term, configuration) if configuration.voters else None

    def snapshot_saved(self, snapshot: SnapshotMeta, compact_to: int) -> None:
        """Report that a snapshot of this member's state is on disk, and compact the log to
        `compact_to`.
        """
        self.raft.log.saved(snapshot)
        self.raft.log.compact(compact_to)

    def step_down(self, successors: frozenset[int] = frozenset()) -> None:
        """Step down because this member is slow, so that another takes over, such as a `successor`.

        The member keeps following and voting as far as it can. If it is writing, it does not
        campaign again until that write is `persisted`.
        """
        if self.raft.role is Role.LEADER:
            self.raft.stalled = self._writing > self._persisted
            election.resign(self.raft, successors)

    def persisted(self, number: int) -> None:
        """Report that the Ready `number`, and all earlier ones, are on disk."""
        self._persisted = number
        self.raft.stalled = False
        if self.raft.log.written(number):
            replication.own_log_written(self.raft)
        while self._own_votes and self._own_votes[0][0] <= number:
            core.step(self.raft, self._own_votes.popleft()[1])

    def ready(self, *, hold_commit: bool = False) -> Ready | None:
        """Return the work to do now, or None if there is none. Call `advance` afterward.

        With `hold_commit`, a leader sends no message only to announce its commit index.
        """
        raft = self.raft
        if raft.role is Role.LEADER:
            membership.conclude(raft)
        # A leader whose removal is committed has just stepped down, so the role is checked again.
        if raft.role is Role.LEADER:
            read_index.flush(raft)
            replication.flush(raft, hold_commit=hold_commit)
        number = self._number + 1
        # This comes first, because `next_unstable_entries` clears the pending snapshot.
        snapshot = raft.log.pending_snapshot
        entries = raft.log.next_unstable_entries(number)
        hard_state = self._changed_hard_state(bool(entries) or snapshot is not None)
        committed = raft.log.next_committed_entries(
            raft.config.max_committed_bytes, raft.config.max_committed_entries
        )
        configuration = self._changed_configuration()
        outbox = raft.outbox
        if not (
            snapshot is not None
            or entries
            or hard_state is not None
            or committed
            or configuration is not None
            or outbox.has_content
        ):
            return None
        raft.outbox = Outbox()
        ready = Ready(
            number,
            raft.role,
            raft.term,
            raft.leader,
            hard_state,
            snapshot,
            entries,
            tuple(outbox.messages),
            self._keep_own_votes(number, outbox.after_persist) if outbox.after_persist else (),
            committed,
            tuple(outbox.reads),
            tuple(outbox.refused),
            configuration,
        )
        if committed:
            raft.log.applying = committed[-1].index
        self._number = number
        if ready.must_persist:
            self._writing = number
        return ready

    def advance(self, ready: Ready) -> None:
        """Report that `ready.committed` has been applied. The Ready's writes may still be in
        progress.
        """
        if ready.committed:
            log = self.raft.log
            log.applied = max(log.applied, ready.committed[-1].index)

    def _changed_hard_state(self, writes: bool) -> HardState | None:
        """Return the hard state if it must be written. `writes`: the Ready goes to disk anyway.

        A new commit index alone is not worth a sync: after a crash, the member learns it again.
        """
        raft = self.raft
        before = self._last_hard_state
        same_vote = (raft.term, raft.vote) == (before.term, before.vote)
        if same_vote and not (writes and raft.log.committed != before.commit):
            return None
        now = self._last_hard_state = HardState(raft.term, raft.vote, raft.log.committed)
        return now

    def _changed_configuration(self) -> Configuration | None:
        now = self.raft.configuration
        before = self._last_configuration
        self._last_configuration = now
        return None if now is before or now == before else now

    def _keep_own_votes(self, number: int, messages: list[Message]) -> tuple[Message, ...]:
        """Set a candidate's vote for itself aside for `persisted`, and return the rest."""
        own = [message for message in messages if message.to == self.raft.id]
        for message in own:
            assert isinstance(message, VoteResponse)
            self._own_votes.append((number, message))
        if not own:
            return tuple(messages)
        return tuple(message for message in messages if message not in own)
