"""One member with its disk, as a value: the real core, without timers or growing counters."""

import contextlib
import io
import pickle
import sys
from dataclasses import replace

from podling.controlplane.raft import configuration_entry, election
from podling.controlplane.raft.messages import EntryKind, Message
from podling.controlplane.raft.rawnode import ProposalRefused, RawNode
from podling.controlplane.raft.state import Role
from tests.controlplane.raft.exhaustive.safety import Applied, Elected, Logged

WRITE = "finishes a write"
READS_MAX = 2
"""A repeated request would otherwise begin further rounds of confirmation without end."""


class NoChance:
    def randrange(self, _):
        return 0


class Machine:
    """With a slow disk, each write ends in a step of its own, and a restart loses the others."""

    def __init__(self, config, disk, *, is_slow):
        self.disk = disk
        self.is_slow = is_slow
        self._start(config)

    def frozen(self):
        """Return bytes from which `pickle` makes a copy. Equal bytes mean an equal state."""
        pickler = pickle.Pickler(output := io.BytesIO())
        pickler.fast = True  # Otherwise the bytes would also tell which objects are shared.
        pickler.dump(self)
        return output.getvalue()

    @property
    def is_within_bounds(self):
        reads = self.node.raft.reads
        return reads.round + len(reads.waiting) <= READS_MAX

    def step(self, event):
        """Return the messages and facts that follow from an event. Raises AssertionError."""
        led = self._led_term()
        before = self._entries()
        results = []
        if isinstance(event, Message):
            # Every lease is over, since a request that a lease ignores might as well be lost.
            self.node.raft.election_elapsed = self.node.raft.config.election_ticks
            self.node.step(event)
        elif event == WRITE:
            results += self._write() if self.writes else ()
        else:
            with contextlib.suppress(ProposalRefused):
                self._act(*event.split())
        results += self._drive()
        raft = self.node.raft
        entries = self._entries()
        if led and led == self._led_term():
            kept = tuple(each for each in before if each.index >= raft.log.first_index)
            assert entries[: len(kept)] == kept, "leader append-only"
        elif self._led_term():
            terms = tuple(each.term for each in entries)
            results.append(Elected(raft.id, raft.term, raft.log.first_index, terms))
        changes = [each.data for each in entries if each.kind is EntryKind.CONFIGURATION]
        known = [raft.log.snapshot.configuration, *map(configuration_entry.decode, changes)]
        assert raft.configuration == known[-1], "the log's newest configuration is not in force"
        raft.election_elapsed = raft.transfer_elapsed = 0
        return results + [Logged(each, raft.log.term(each.index - 1)) for each in entries]

    def _act(self, verb, *words):
        node = self.node
        numbers = [int(each) for each in words if each.isdigit()]
        is_leader = node.role is Role.LEADER
        if verb == "restarts":
            self._start(node.raft.config)
        elif verb in ("campaigns", "pre-campaigns"):
            election.campaign(node.raft, pre=verb == "pre-campaigns")
        elif verb == "reads":  # The request's number is the last index that anybody has applied.
            node.read_index(*numbers)
        elif verb == "compacts" and not self.writes and (snapshot := node.snapshot_point()):
            self.disk.snapshot = snapshot
            self.disk.compact(snapshot.index)
            node.snapshot_saved(snapshot, snapshot.index)
        elif verb == "ticks" and is_leader:
            node.tick()
        elif verb == "proposes" and is_leader:
            node.propose([" ".join(words).encode()], 0)
        elif verb == "transfers" and is_leader:
            node.transfer_leadership(*numbers)
        elif verb == "reconfigures" and is_leader:
            proposed = replace(node.configuration, voters=frozenset(numbers))
            node.propose_configuration(node.configuration, proposed, 0)
        elif verb == "reconnects":
            node.snapshot_sent(*numbers, ok=False)
            node.unreachable(*numbers)

    def _start(self, config):
        self.node = RawNode(config, self.disk.stored(), NoChance())
        self.applied = self.disk.snapshot.index
        self.writes = []
        """Each Ready that is not yet on disk, with the messages that wait for it."""

    def _drive(self):
        node = self.node
        while ready := node.ready():
            yield from ready.messages
            yield from self._apply(ready)
            node.advance(ready)
            node._number = node._writing
            if ready.must_persist:
                self.writes.append((ready._replace(messages=(), messages_after_persist=()), []))
            if not self.writes:
                yield from ready.messages_after_persist
                continue
            waiting = self.writes[-1][1]
            waiting[:] = sorted({*waiting, *ready.messages_after_persist}, key=repr)
            if not self.is_slow:
                yield from self._write()
        if not self.writes:
            node._number = node._writing = node._persisted = 0

    def _apply(self, ready):
        if ready.snapshot:
            assert ready.snapshot.index > self.applied, "state machine safety: it goes back"
            self.applied = ready.snapshot.index
            yield Applied(self.applied, ready.snapshot.term, ready.term)
        for entry in ready.committed:
            assert entry.index == self.applied + 1, "state machine safety: it is out of order"
            self.applied = entry.index
            yield Applied(entry.index, entry.term, ready.term)
        for applied, index in ready.reads:
            assert index >= applied, f"fresh reads: it is served at {index}, after {applied}"

    def _write(self):
        ready, messages = self.writes.pop(0)
        self.disk.write(ready)
        self.node.persisted(ready.number)
        return messages

    def _led_term(self):
        return self.node.term if self.node.role is Role.LEADER else 0

    def _entries(self):
        log = self.node.raft.log
        return log.slice(log.first_index, sys.maxsize)
