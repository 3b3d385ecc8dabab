"""Reads the snapshot files of a member, and the state in them."""

from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from podling.controlplane.raft.messages import SnapshotMeta
from podling.controlplane.store.machine import snapshots
from podling.controlplane.store.machine.snapshots import Contents, SnapshotError
from podling.controlplane.store.requests import NO_END
from podling.controlplane.wal import snapshot_file
from podling.controlplane.wal.disk import Disk
from podling.controlplane.wal.errors import Damaged


@dataclass(frozen=True, slots=True)
class StateSummary:
    """The revisions and object counts of the store in a snapshot."""

    revision: int
    compact_revision: int
    keys: int
    """The number of keys as of `revision`."""
    leases: int
    users: int
    roles: int
    cluster_version: int


@dataclass(frozen=True, slots=True)
class SnapshotReport:
    """The result of inspecting one snapshot file."""

    path: Path
    size: int
    meta: SnapshotMeta | None
    """The snapshot's metadata; None if even that is unreadable."""
    state: StateSummary | None
    """The summary of the state; None if it is unreadable, or for the empty snapshot at index 0."""
    damage: str = ""
    """A description of the damage, with its offset; empty if all checks pass."""
    offset: int | None = None


def inspect_snapshot(disk: Disk, path: Path, cluster_id: int | None) -> SnapshotReport:
    """Check the whole file, and read the state in it. Raises OSError only."""
    size = sum(len(chunk) for chunk in disk.read_chunks(path, snapshot_file.READ_BYTES))
    meta: SnapshotMeta | None = None
    state: StateSummary | None = None
    try:
        meta = snapshot_file.read_head(disk, path, cluster_id)
        pieces = snapshot_file.read_state(disk, path, cluster_id)
        if meta.index == 0:
            # This snapshot holds only the initial membership, from before anything was written.
            list(pieces)
        else:
            state = summarise(snapshots.read(pieces))
    except Damaged as damaged:
        return SnapshotReport(path, size, meta, None, damaged.reason, damaged.offset)
    except SnapshotError as error:
        return SnapshotReport(path, size, meta, None, str(error))
    return SnapshotReport(path, size, meta, state)


def summarise(contents: Contents) -> StateSummary:
    return StateSummary(
        revision=contents.store.revision,
        compact_revision=max(contents.store.compact_revision, 0),
        keys=contents.store.count(NO_END, NO_END),
        leases=len(contents.leases),
        users=len(contents.auth.users),
        roles=len(contents.auth.roles),
        cluster_version=contents.cluster_version,
    )


def whole(reports: Iterable[SnapshotReport]) -> list[SnapshotReport]:
    """Return the reports of the snapshots that are intact."""
    return [report for report in reports if not report.damage and report.meta is not None]
