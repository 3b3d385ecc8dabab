"""The Ready loop, which feeds events to the Raft core and carries out its output.

Nothing here blocks. Messages, proposals, ticks and finished writes change the core immediately and
schedule a flush. The flush runs once, in the event loop's next iteration, so that everything
that arrived in one iteration is sent, and written to disk, in one batch.
"""

import asyncio
import logging
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Protocol

from podling.aiokit.concurrency.tasks import OnDeath
from podling.controlplane.raft import configuration_entry, describe
from podling.controlplane.raft.configuration_entry import UnknownConfiguration
from podling.controlplane.raft.log import EntriesLost
from podling.controlplane.raft.messages import (
    Entry,
    EntryKind,
    InstallSnapshot,
    Measurement,
    Message,
    ProposeRequest,
    ReadIndexRequest,
    SnapshotMeta,
    TimeoutNow,
)
from podling.controlplane.raft.quorum import Configuration
from podling.controlplane.raft.rawnode import ProposalRefused, RawNode, Ready
from podling.controlplane.raft.state import Role
from podling.controlplane.replica.commit_notices import CommitNotices
from podling.controlplane.replica.config import ReplicaConfig
from podling.controlplane.replica.errors import ReplicaError, ReplicaStopped
from podling.controlplane.replica.members.pending_change import PendingChange
from podling.controlplane.replica.members.roster import Roster
from podling.controlplane.replica.pace.pace import Pace
from podling.controlplane.replica.persister import Persister
from podling.controlplane.replica.proposal_batcher import ProposalBatcher
from podling.controlplane.replica.proposals import Proposals, command_of
from podling.controlplane.replica.reads import Reads
from podling.controlplane.replica.snapshotting.log_growth import LogGrowth
from podling.controlplane.replica.snapshotting.received_snapshots import ReceivedSnapshots
from podling.controlplane.replica.snapshotting.snapshots import Snapshots
from podling.controlplane.replica.state_machine import StateMachine
from podling.controlplane.replica.transport import Transport

log = logging.getLogger(__name__)

READ_RETRY = 0.5
"""Seconds after which a read that the leader has not answered is retried, as in etcd."""
PATIENT_BATCH = 8
"""The number of patient proposals that are written without waiting for the tick."""


@dataclass(frozen=True, slots=True)
class DriverDependencies:
    """The parts of a replica that the driver coordinates."""

    node: RawNode
    state_machine: StateMachine
    persister: Persister
    snapshots: Snapshots
    received: ReceivedSnapshots
    transport: Transport
    proposals: Proposals
    reads: Reads
    changes: PendingChange
    roster: Roster
    numbered_from: int
    """Requests forwarded to a leader get numbers above this one."""


@dataclass(frozen=True, slots=True)
class DriverCallbacks:
    """The callbacks through which a driver reports."""

    leader_changed: Callable[[], None]
    """Called when the role, the term, the leader or `Driver.leads` has changed."""
    applied: Callable[[], None]
    """Called after entries have been applied."""
    restored: Callable[[], None]
    """Called after a leader's snapshot has been installed."""
    failed: OnDeath


class Observer(Protocol):
    """Is told what a member does, in the middle of doing it: it must be quick, and not raise."""

    def sent(self, messages: Sequence[Message]) -> None: ...

    def received(self, messages: Sequence[Message]) -> None: ...

    def changed(self, role: Role, term: int, leader: int) -> None: ...


class Driver:
    """Runs one member's Ready loop: it persists, sends and applies what the Raft core asks for.

        running   each flush submits the queued requests, and carries out at most one Ready
        stalled   a disk write hangs: the member does not campaign, and steps down if the others
                  commit much faster. It runs again once the write ends.
        stopped   final, after `stop` or `fail`; every pending request has failed

    Only a flush applies entries, in log order and without yielding, so other code always sees the
    state machine as of `applied_index`. Any exception in a flush stops the member: the core hands
    out each Ready once, and going on without part of one would make this replica diverge.

    A patient proposal waits for the leader's next tick, so that writes which are not urgent share
    one disk sync and one round of messages. Once `PATIENT_BATCH` wait, more would save little.
    """

    def __init__(
        self, config: ReplicaConfig, dependencies: DriverDependencies, callbacks: DriverCallbacks
    ) -> None:
        self._name = config.name
        self._remedy = config.remedy
        self._node = node = dependencies.node
        self._state_machine = dependencies.state_machine
        self._persister = dependencies.persister
        self._snapshots = dependencies.snapshots
        self._received = dependencies.received
        self._transport = dependencies.transport
        self._proposals = dependencies.proposals
        self._reads = dependencies.reads
        self._changes = dependencies.changes
        self._roster = dependencies.roster
        self._callbacks = callbacks
        self._max_append = config.max_append_bytes
        self._can_rejoin = config.can_rejoin
        self._loop = asyncio.get_running_loop()
        self._scheduled = False
        """Whether a flush is scheduled, so that many events cause only one."""
        self.stopped = False
        self.observers: list[Observer] = []
        self._request = dependencies.numbered_from
        """The number of the last submitted batch or membership change, which a refusal names."""
        self._refused = False
        """Whether proposals were refused. They stay queued until the next tick or leader."""
        self._batcher = ProposalBatcher(self._loop, self.wake)
        self._notices = CommitNotices(self._loop, self.wake)
        self._patient: list[ProposeRequest] = []
        """Proposals forwarded by followers that may wait for this leader's next heartbeat."""
        self._releasing = False
        """Whether the next submission includes the patient proposals."""
        self.growth = LogGrowth(config)
        self.pace = Pace(config, node, self._persister, self._transport)
        self._seen = (node.role, node.term, node.leader, False)
        """The role, term, leader and `leads` that were last reported."""
        self.applied_index = node.raft.log.applied
        self.applied_term = node.raft.log.term(self.applied_index) or 0
        """Term of the last entry applied."""

    @property
    def leads(self) -> bool:
        """Whether this member is the leader and has applied everything committed before its
        term.
        """
        return self._node.role is Role.LEADER and self.applied_term == self._node.term

    @property
    def stalled(self) -> bool:
        """Whether a disk write has been unfinished for as long as an election takes."""
        return self.pace.stalled

    def wake(self) -> None:
        """Schedule a flush for the event loop's next iteration."""
        if not self._scheduled and not self.stopped:
            self._scheduled = True
            self._loop.call_soon(self._flush)

    def stop(self, error: ReplicaStopped) -> None:
        """Stop; pending requests fail with `error`, or with an unknown outcome."""
        self.stopped = True
        self._batcher.stop()
        self._proposals.close(error)
        self._reads.close(error)
        self._changes.close(error)

    def fail(self, error: BaseException) -> None:
        """Stop this member after a fatal error of its disk, its state machine or its log."""
        if self.stopped:
            return
        # An expected error is logged without a traceback: its text says what to do.
        actionable = isinstance(error, (EntriesLost, ReplicaError))
        needs_remedy = isinstance(error, EntriesLost) and not self._can_rejoin
        text = f"{error}. {self._remedy}" if needs_remedy else error
        log.critical("%s has failed: %s", self._name, text, exc_info=None if actionable else error)
        self.stop(ReplicaStopped(f"{self._name} has failed: {error}"))
        self._callbacks.failed(self._name, error)

    def tick(self) -> None:
        if self.stopped:
            return
        now = self._loop.time()
        proposals = self._proposals
        reads = self._reads
        proposals.expire(now)
        reads.expire(now)
        self._changes.expire(now)
        if reads.sent_before(now - READ_RETRY):
            reads.retry()
        self._refused = False
        waiting = proposals.waiting or reads.waiting or self._changes.waiting
        if self.pace.tick(now) or waiting:
            self.wake()
        if self._patient or proposals.waiting:
            self._release_patient()

    def _holds_full_batch(self) -> bool:
        held = self._proposals.queued
        for forwarded in self._patient:
            held += len(forwarded.commands)
        return held >= PATIENT_BATCH and self._waits(patient=self._proposals.patient)

    def _release_patient(self) -> None:
        """Schedule a flush that includes the patient proposals."""
        self._releasing = True
        patient, self._patient = self._patient, []
        self._step(patient)

    def received(self, messages: Sequence[Message]) -> None:
        for observer in self.observers:
            observer.received([each for each in messages if not isinstance(each, Measurement)])
        self._step(messages)

    def _step(self, messages: Sequence[Message]) -> None:
        try:
            for message in messages:
                if type(message) in (ProposeRequest, ReadIndexRequest):
                    self._notices.asked()
                if isinstance(message, ProposeRequest) and self._waits(patient=message.patient):
                    self._patient.append(message)
                elif isinstance(message, Measurement):
                    self.pace.received(message)
                # A member that cannot write must not be elected.
                elif not (self.stalled and isinstance(message, TimeoutNow)):
                    self._node.step(message)
        except (AssertionError, UnknownConfiguration) as error:
            self.fail(error)
        self.wake()

    def _waits(self, *, patient: bool) -> bool:
        """Whether these proposals should be held until the next heartbeat, which only the leader
        does.
        """
        return patient and not self._releasing and self._node.role is Role.LEADER

    def persisted(self, readies: Sequence[Ready]) -> None:
        """Report that these Readies are on disk, and send the messages that waited for that."""
        if self.stopped:
            return
        node = self._node
        follows = node.role is Role.FOLLOWER
        node.persisted(readies[-1].number)
        for ready in readies:
            self._transport.send(ready.messages_after_persist)
            for observer in self.observers:
                observer.sent(ready.messages_after_persist)
        # A follower has nothing more to do, unless its own disk has just decided a commit.
        if not follows or self.applied_index < node.raft.log.committed:
            self.wake()

    def _flush(self) -> None:
        self._scheduled = False
        if self.stopped:
            return
        try:
            # Refused proposals stay queued, and would be released again and again.
            if self._holds_full_batch() and not self._refused:
                self._release_patient()
                return
            self._submit()
            ready = self._node.ready(hold_commit=self._notices.held)
            if ready is not None:
                if ready.role is Role.LEADER:
                    self.pace.commits.note(ready, self._loop.time())
                self._carry_out(ready)
            self._note_leader()
        except Exception as error:  # noqa: BLE001 - whatever it is, this member cannot go on
            self.fail(error)

    def _submit(self) -> None:
        """Submit the queued proposals and reads to the core."""
        proposals = self._proposals
        reads = self._reads
        while proposals.waiting and not self._refused:
            patient = proposals.patient
            if self._waits(patient=patient):
                break
            # A release sends everything. Otherwise a short wait may gather a larger batch.
            if not self._releasing and self._batcher.hold(
                proposals.queued, in_flight=proposals.in_flight
            ):
                break
            self._request += 1
            batch = proposals.take(self._max_append)
            try:
                commands = [each.data for each in batch]
                to = self._node.propose(commands, self._request, patient=patient)
            except ProposalRefused:
                proposals.requeue(batch)
                self._refused = True
            else:
                # Only a forwarded batch, which has no index yet, can still be refused by number.
                proposals.submitted(batch, to.term, 0 if to.first_index else self._request)
                self._batcher.submitted(len(batch))
                if to.first_index:
                    self._notices.proposed()
        self._releasing = False
        self._submit_change()
        request = reads.next_request(self._loop.time())
        if request and not self._node.read_index(request):
            reads.retry()

    def _submit_change(self) -> None:
        change = self._changes.waiting
        if change is None:
            return
        self._request += 1
        try:
            to = self._node.propose_configuration(change.base, change.proposed, self._request)
        except ProposalRefused as error:
            self._changes.refused_at_once(change, error.reason)
        else:
            request = 0 if to.first_index else self._request
            self._changes.submitted(change, to.term, request)

    def _carry_out(self, ready: Ready) -> None:
        """Carry out one Ready, in the order that the `raft` package requires."""
        if log.isEnabledFor(logging.DEBUG):
            log.debug("%s %s", self._name, describe.ready(ready))
        # The transport must know a new member before the first message to it.
        if ready.configuration is not None:
            self.update_members()
        if ready.messages:
            self._send(ready.messages)
        if ready.snapshot is not None:
            self._install(ready.snapshot)
        # Even with nothing to write, such messages must wait for the earlier writes.
        if ready.must_persist or ready.messages_after_persist:
            self._persister.add(ready)
        for entry in ready.committed:
            self._apply(entry)
        self._node.advance(ready)
        for request, reason in ready.refused:
            if not self._changes.refused(request, reason):
                self._proposals.refused(request)
                self._refused = True
        if ready.reads:
            self._confirm_reads(ready)
        if ready.committed:
            self.growth.applied(ready.committed)
            self._notices.committed()
            self._reads.applied(self.applied_index)
            self._callbacks.applied()
            if self._has_more(ready.committed):
                self.wake()

    def _confirm_reads(self, ready: Ready) -> None:
        for request, index in ready.reads:
            self._reads.answered(request, index, self.applied_index)
        # The reads that arrived meanwhile need a request of their own.
        if self._reads.waiting:
            self.wake()

    def _has_more(self, applied: Sequence[Entry]) -> bool:
        """Whether there may be work left after applying these entries.

        One Ready may not hand out all that is committed, and requests may have waited for it.
        """
        return bool(
            self.applied_index < self._node.raft.log.committed
            or self._proposals.waiting
            or self._reads.waiting
            or self._changes.waiting
            or any(entry.kind is not EntryKind.COMMAND for entry in applied)
        )

    def _send(self, messages: Sequence[Message]) -> None:
        self._transport.send([m for m in messages if not isinstance(m, InstallSnapshot)])
        for message in messages:
            if isinstance(message, InstallSnapshot):
                file = self._snapshots.file(message.snapshot)
                self._transport.send_snapshot(message, file)
        for observer in self.observers:
            observer.sent(messages)

    def _install(self, snapshot: SnapshotMeta) -> None:
        log.info("%s is installing the snapshot at entry %d", self._name, snapshot.index)
        self._state_machine.take(self._received.loaded(snapshot))
        self.applied_term = snapshot.term
        self._proposals.outcome_unknown(
            "a snapshot has replaced the log; the proposal may be part of it"
        )
        self.growth.restored(self._snapshots.size(snapshot))
        self._membership_applied(snapshot.configuration)
        self._changes.restored(snapshot.configuration)
        self.applied_index = snapshot.index
        self._reads.applied(self.applied_index)
        self._callbacks.restored()

    def _apply(self, entry: Entry) -> None:
        # No entry of an earlier term can follow, so what was submitted then and is still not
        # applied is lost.
        if entry.term != self.applied_term:
            self.applied_term = entry.term
            self._proposals.entered_term(entry.term)
            self._changes.entered_term(entry.term)
        if entry.kind is EntryKind.COMMAND:
            command = command_of(entry.data)
            result = self._state_machine.apply(entry.index, entry.term, command)
            self._proposals.applied(entry.data, result)
        elif entry.kind is EntryKind.CONFIGURATION:
            configuration = configuration_entry.decode(entry.data)
            self._membership_applied(configuration)
            self._changes.applied(configuration)
        self.applied_index = entry.index

    def _membership_applied(self, configuration: Configuration) -> None:
        self._roster.applied(configuration)
        self.update_members()

    def update_members(self) -> None:
        """Update the transport's list of members."""
        roster = self._roster
        in_force = self._node.configuration
        self._transport.set_members(
            roster.reached(in_force), roster.membership.removed, roster.newest(in_force).version
        )

    def _shown(self, leader: int) -> str:
        """Return the leader's name for logs, or its ID if a joining member does not know the name
        yet.
        """
        member = self._roster.membership.members.get(leader)
        return (member.name if member else "") or (f"{leader:x}" if leader else "unknown")

    def _note_leader(self) -> None:
        node = self._node
        seen = (node.role, node.term, node.leader, self.leads)
        if seen == self._seen:
            return
        old_role, old_term, old_leader, _ = self._seen
        self._seen = seen
        leadership_changed = node.term != old_term or node.leader != old_leader
        if leadership_changed or node.role is not old_role:
            for observer in self.observers:
                observer.changed(node.role, node.term, node.leader)
        if leadership_changed:
            log.info(
                "%s is %s in term %d, leader %s",
                self._name, node.role.value, node.term, self._shown(node.leader),
            )  # fmt: skip
            # Requests to the previous leader will not be answered.
            self._reads.retry()
            self._refused = False
            self.wake()
        self._callbacks.leader_changed()
