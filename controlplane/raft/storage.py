"""The Raft state that a member reads from its disk when it starts.

A running member keeps its log in memory, from the last compaction on. The driver writes the disk,
which is read again only at startup.
"""

from dataclasses import dataclass, field

from podling.controlplane.raft.messages import Entry, HardState, SnapshotMeta


@dataclass(frozen=True, slots=True)
class StoredState:
    """The state needed to restart a member. The default, plus a configuration, is a first start."""

    snapshot: SnapshotMeta = field(default_factory=SnapshotMeta)
    """The newest snapshot; the driver has restored the state machine from it."""
    hard_state: HardState = field(default_factory=HardState)
    entries: tuple[Entry, ...] = ()
    """The log, without gaps; it may begin anywhere up to `snapshot.index + 1`."""
    base_term: int = 0
    """The term of the entry before the first of `entries`, if that is not the snapshot's last
    entry.
    """
