"""Tracks the Raft configuration that is in force at each index of the log.

A configuration is in force from its entry on, whether committed or not. If that entry is
overwritten, the previous one is in force again (Raft paper, section 6; thesis 4.1).
"""

from collections.abc import Iterable

from podling.controlplane.raft import configuration_entry
from podling.controlplane.raft.messages import Entry, EntryKind, SnapshotMeta
from podling.controlplane.raft.quorum import Configuration


class ConfigurationHistory:
    """The configurations in the log, kept current through every append, truncation and
    compaction.
    """

    def __init__(self, snapshot: SnapshotMeta, entries: Iterable[Entry]) -> None:
        """Start from a snapshot and the entries after it. Raises UnknownConfiguration, as `append`
        does.
        """
        self._items = [(snapshot.index, snapshot.configuration)]
        """Pairs of (entry index, configuration), starting with the newest snapshot's."""
        self.latest = snapshot.configuration
        """The configuration that is in force."""
        self.append(entry for entry in entries if entry.index > snapshot.index)

    @property
    def latest_index(self) -> int:
        """The index of the latest configuration's entry. It is final once that index is
        committed.
        """
        return self._items[-1][0]

    def decided_by(self, member: int) -> int:
        """Return the latest configuration's index if `member` was the only voter before it, or else
        0.

        It is also 0 for a joint configuration, which its own voters must decide too.
        """
        if len(self._items) < 2 or self.latest.outgoing:
            return 0
        _, before = self._items[-2]
        return self.latest_index if before.all_voters == {member} else 0

    def append(self, entries: Iterable[Entry]) -> None:
        for entry in entries:
            if entry.kind is EntryKind.CONFIGURATION:
                self.latest = configuration_entry.decode(entry.data)
                self._items.append((entry.index, self.latest))

    def cut(self, index: int) -> None:
        """Drop the configurations of the uncommitted entries from `index` on, which were
        truncated.
        """
        while self._items[-1][0] >= index:
            self._items.pop()
        self.latest = self._items[-1][1]

    def at(self, index: int) -> Configuration:
        """Return the configuration in force at `index`, which must not be before the newest
        snapshot.
        """
        return next(item for start, item in reversed(self._items) if start <= index)

    def forget_before(self, index: int) -> None:
        """Drop the configurations from before `index`."""
        while len(self._items) > 1 and self._items[1][0] <= index:
            del self._items[0]
