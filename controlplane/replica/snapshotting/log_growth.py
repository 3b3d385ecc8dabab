"""Decides when the next snapshot is due, and how much of the log is kept before it. Pure.

A snapshot writes the whole state, but the log only the changes: rewriting 300 MB for every 10,000
small entries would cost a hundred times what the entries do. Yet the log must stay bounded, in
memory and on disk, whatever the entries' sizes. So a snapshot is due when one of these has been
applied since the last one:

* `snapshot_count` entries that together are at least as large as the last snapshot, so that
  writing the state costs at most about as much as writing the entries did;
* ten times `snapshot_count` entries;
* `snapshot_bytes` of entries, or a quarter of the last snapshot's size if that is more.

Entries before the snapshot stay in the log up to `catch_up_entries` and `catch_up_bytes`. On disk
they stay as long as the second newest snapshot, which needs them.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from podling.controlplane.raft.messages import Entry, size_of
from podling.controlplane.replica.config import ReplicaConfig

COUNT_LIMIT = 10
"""The multiple of `snapshot_count` at which a snapshot is due however large the state is."""
REWRITE_LIMIT = 4
"""The most bytes of state that are rewritten for each byte of large entries."""


class Mark(NamedTuple):
    """The number and total size of the entries applied since the last snapshot, at one moment."""

    entries: int
    size: int
    """The entries' total size in bytes."""


@dataclass(slots=True)
class LogGrowth:
    """Counts the entries applied since the last snapshot, to decide when the next one is due."""

    config: ReplicaConfig
    state_size: int = 0
    """The size of the newest snapshot's file in bytes; 0 if there is none."""
    entries: int = 0
    """Number of entries applied since the newest snapshot."""
    size: int = 0
    """Total size of those entries in bytes."""

    def applied(self, entries: Sequence[Entry]) -> None:
        self.entries += len(entries)
        self.size += size_of(entries)

    @property
    def due(self) -> bool:
        """Whether the next snapshot is due."""
        count = self.config.snapshot_count
        if self.entries >= COUNT_LIMIT * count or self.size >= self._most_bytes:
            return True
        return self.entries >= count and self.size >= self.state_size

    @property
    def overdue(self) -> bool:
        """Whether entries pile up in memory, because they come faster than snapshots are saved."""
        return self.size >= 2 * self._most_bytes

    @property
    def _most_bytes(self) -> int:
        return max(self.config.snapshot_bytes, self.state_size // REWRITE_LIMIT)

    def mark(self) -> Mark:
        """Return the current counts. Call this when starting a snapshot, and pass the result to
        `saved`.
        """
        return Mark(self.entries, self.size)

    def saved(self, since: Mark, state_size: int) -> None:
        """Record that the snapshot started at the mark `since` has been saved."""
        self.entries -= since.entries
        self.size -= since.size
        self.state_size = state_size

    def restored(self, state_size: int) -> None:
        """Reset the counts, because a leader's snapshot has replaced the state and the log."""
        self.entries, self.size, self.state_size = 0, 0, state_size

    def kept(self, behind: Sequence[Entry]) -> int:
        """Return how many of these entries, the last ones before a snapshot, stay in the log."""
        count = size = 0
        for entry in reversed(behind[-self.config.catch_up_entries :]):
            size += entry.size
            if size > self.config.catch_up_bytes:
                break
            count += 1
        return count
