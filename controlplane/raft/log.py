"""The in-memory part of one member's replicated log.

Worked example: everything up to 4 compacted away, entries 5 to 9 held.

    index        4   | 5   6   7   8   9
                base | first_index     last_index
    committed        |     6                        known to be on a majority; never overwritten
    applied          | 5                            handed to the state machine, which is done
    stable           |         7                    on this member's own disk
    in_progress      |             8                given to the driver to be written

    applied <= applying <= committed <= last_index,   stable <= in_progress <= last_index

Committed entries may be applied before they are stable here: a majority has them on disk.

`applied` and `committed` only grow. `stable` and `in_progress` go back when a new leader overwrites
uncommitted entries. Of the base, only the index and term are kept, which is enough to check that an
append fits after it. The base may be older than the snapshot, so that a follower which is slightly
behind gets entries instead of the whole state.
"""

from bisect import bisect_right
from collections import deque
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import accumulate

from podling.controlplane.raft.configuration_history import ConfigurationHistory
from podling.controlplane.raft.messages import Entry, SnapshotMeta, size_of
from podling.controlplane.raft.storage import StoredState


class Compacted(Exception):
    """The requested entries have been compacted out of the log."""


class EntriesLost(AssertionError):
    """Entries that this member had acknowledged are missing from its disk.

    This is not a bug in Podling. The message tells the operator what to do.
    """


@dataclass(slots=True)
class _Write:
    """A batch of entries given to the driver that it has not yet reported as on disk."""

    number: int
    last_index: int
    """The last index written. It is lowered if entries of this write are overwritten meanwhile."""


class RaftLog:
    """The log entries in memory, and the indexes up to which they are stable, committed and
    applied.
    """

    def __init__(self, stored: StoredState) -> None:
        self.snapshot = stored.snapshot
        """The newest snapshot that exists; never older than the base."""
        self.pending_snapshot: SnapshotMeta | None = None
        """A snapshot from the leader that replaced the log and has not been handed to the driver
        yet.
        """
        self._load(stored)
        self.configurations = ConfigurationHistory(stored.snapshot, self._entries)
        """The cluster's membership configurations according to this log."""
        self.committed = max(self.snapshot.index, min(stored.hard_state.commit, self.last_index))
        # The state machine starts from the snapshot, so all later entries are applied again.
        self.applied = self.snapshot.index
        self.applying = self.applied
        """The last index handed out to be applied. `applied` follows when the driver reports
        back.
        """
        self.stable = self.in_progress = self.last_index
        self._writes: deque[_Write] = deque()
        """The writes between `stable` and `in_progress`, oldest first."""

    def _load(self, stored: StoredState) -> None:
        """Set the base and the entries. A log that does not agree with the snapshot is dropped."""
        entries = list(stored.entries)
        snapshot = stored.snapshot
        if entries and entries[0].index > snapshot.index + 1:
            raise ValueError(
                f"the log begins with entry {entries[0].index}, but the newest snapshot ends with "
                f"{snapshot.index}: the entries in between are missing"
            )
        if entries and snapshot.index <= entries[-1].index:
            self._base_index, self._base_term = entries[0].index - 1, stored.base_term
            self._entries = entries
            if self._base_index == snapshot.index:
                self._base_term = snapshot.term
            if self.term(snapshot.index) == snapshot.term:
                return
        # "Discard the entire log" (Raft paper, figure 13, rule 7).
        self._base_index, self._base_term = snapshot.index, snapshot.term
        self._entries = []

    @property
    def first_index(self) -> int:
        return self._base_index + 1

    @property
    def last_index(self) -> int:
        return self._base_index + len(self._entries)

    @property
    def last_term(self) -> int:
        return self._entries[-1].term if self._entries else self._base_term

    def term(self, index: int) -> int | None:
        """Return the term of the entry at `index`; None if it is compacted or does not exist
        yet.
        """
        if index == self._base_index:
            return self._base_term
        if self._base_index < index <= self.last_index:
            return self._entries[index - self._base_index - 1].term
        return None

    def matches(self, index: int, term: int) -> bool:
        return self.term(index) == term

    def is_up_to_date(self, last_index: int, last_term: int) -> bool:
        """Whether a log ending at this index and term is at least as up-to-date as ours (paper,
        5.4.1).
        """
        return (last_term, last_index) >= (self.last_term, self.last_index)

    def find_conflict_by_term(self, index: int, term: int) -> tuple[int, int]:
        """Return the last index up to `index` whose term is at most `term`, and that entry's term.

        A log that has (index, term) cannot match this one beyond that point, so a whole term is
        skipped in one round trip (paper, end of section 5.3).
        """
        index = min(index, self.last_index)
        if index < self._base_index:
            return index, 0  # The term of a compacted entry is unknown.
        if index == self._base_index:
            return index, self._base_term
        # Terms never decrease along a log, so the entries are sorted by term.
        count = bisect_right(
            self._entries, term, hi=index - self._base_index, key=lambda entry: entry.term
        )
        index = self._base_index + count
        return index, self.term(index) or 0

    def slice(self, first: int, max_bytes: int, *, through: int | None = None) -> tuple[Entry, ...]:
        """Return entries from `first` on, up to `max_bytes` in total, but at least one if any
        exists.

        Raises Compacted if `first` is no longer in the log.
        """
        if first <= self._base_index:
            raise Compacted(first)
        end = self.last_index if through is None else through
        entries = self._entries[first - self._base_index - 1 : end - self._base_index]
        return _limit(entries, max_bytes)

    def append(self, entries: Iterable[Entry]) -> None:
        """Add entries that follow the last one."""
        before = len(self._entries)
        self._entries.extend(entries)
        self.configurations.append(self._entries[before:])

    def maybe_append(
        self, previous_index: int, previous_term: int, entries: Sequence[Entry]
    ) -> int | None:
        """Append entries from a leader, and return the last index that now matches its log.

        Returns None if this log has no entry (previous_index, previous_term). Entries that are
        already present stay. The first one that conflicts is replaced, with all that follow it.
        """
        if not self.matches(previous_index, previous_term):
            if previous_index >= self._base_index:
                return None
            # Everything up to the base is committed, and so agrees with any leader's log.
            entries = entries[self._base_index - previous_index :]
            previous_index = self._base_index
        for position, entry in enumerate(entries):
            if not self.matches(entry.index, entry.term):
                self._replace_from(entry.index, entries[position:])
                break
        return previous_index + len(entries)

    def _replace_from(self, index: int, entries: Sequence[Entry]) -> None:
        if index <= self.committed:
            raise AssertionError(
                f"entry {index} conflicts with a committed one (committed: {self.committed})"
            )
        self._forget_stable_from(index)
        del self._entries[index - self._base_index - 1 :]
        self.configurations.cut(index)
        self.append(entries)

    def _forget_stable_from(self, index: int) -> None:
        """Mark the entries from `index` on as unwritten, because they are being replaced."""
        self.stable = min(self.stable, index - 1)
        self.in_progress = min(self.in_progress, index - 1)
        # A write in progress has the old entries. Its end must not make the new ones stable.
        for write in self._writes:
            write.last_index = min(write.last_index, index - 1)

    def commit_to(self, index: int) -> bool:
        """Raise the commit index to `index`, and return whether it changed."""
        if index <= self.committed:
            return False
        if index > self.last_index:
            raise EntriesLost(
                f"entry {index} is committed, but this log ends with {self.last_index}: entries "
                "that this member had acknowledged are gone from its disk"
            )
        self.committed = index
        return True

    def restore(self, snapshot: SnapshotMeta) -> None:
        """Replace the whole log by a leader's snapshot."""
        self._forget_stable_from(1)
        self._entries = []
        self._base_index, self._base_term = snapshot.index, snapshot.term
        self.configurations = ConfigurationHistory(snapshot, ())
        self.snapshot = self.pending_snapshot = snapshot
        self.committed = self.applied = self.applying = self.in_progress = snapshot.index

    def next_unstable_entries(self, number: int) -> tuple[Entry, ...]:
        """Return the entries to write now as write `number`. Call `written` once they are on
        disk.
        """
        entries = self._entries[self.in_progress - self._base_index :]
        if entries or self.pending_snapshot is not None:
            self.in_progress = self.last_index
            self._writes.append(_Write(number, self.in_progress))
            self.pending_snapshot = None
        return tuple(entries)

    def written(self, number: int) -> bool:
        """Record that write `number` and all earlier ones are on disk; return whether `stable`
        changed.
        """
        before = self.stable
        while self._writes and self._writes[0].number <= number:
            self.stable = max(self.stable, self._writes.popleft().last_index)
        return self.stable != before

    def next_committed_entries(self, max_bytes: int, max_entries: int) -> tuple[Entry, ...]:
        """Committed entries not yet handed out to be applied."""
        if self.applying >= self.committed:
            return ()
        through = min(self.committed, self.applying + max_entries)
        return self.slice(self.applying + 1, max_bytes, through=through)

    def saved(self, snapshot: SnapshotMeta) -> None:
        """Record that a snapshot of this member's own state has been saved."""
        if snapshot.index > self.snapshot.index:
            self.snapshot = snapshot
            self.configurations.forget_before(snapshot.index)

    def compact(self, index: int) -> None:
        """Drop the entries up to `index`, which a snapshot must cover. An older index has no
        effect.
        """
        if index <= self._base_index:
            return
        if index > min(self.snapshot.index, self.applied):
            raise AssertionError(f"compaction at {index} is beyond snapshot {self.snapshot.index}")
        term = self.term(index)
        assert term is not None
        del self._entries[: index - self._base_index]
        self._base_index, self._base_term = index, term


def _limit(entries: list[Entry], max_bytes: int) -> tuple[Entry, ...]:
    """Return as many leading entries as fit in `max_bytes`, but at least one."""
    if size_of(entries) <= max_bytes:
        return tuple(entries)
    for count, total in enumerate(accumulate(entry.size for entry in entries), start=0):
        if total > max_bytes:
            return tuple(entries[: max(count, 1)])
    return tuple(entries)
