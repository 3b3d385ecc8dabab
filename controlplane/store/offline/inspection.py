"""Inspects a data directory: its owner, its log, its snapshots, and whether a member can start on
it.

It reads through `Disk` and writes nothing.
"""

from dataclasses import dataclass, field
from pathlib import Path

from podling.controlplane.raft.messages import SnapshotMeta
from podling.controlplane.raft.quorum import Configuration
from podling.controlplane.store.offline.errors import OfflineError
from podling.controlplane.store.offline.log_inspection import LogReport, Problem, inspect_log
from podling.controlplane.store.offline.snapshot_inspection import (
    SnapshotReport,
    inspect_snapshot,
    whole,
)
from podling.controlplane.wal import data_dir, log_reader, snapshot_file
from podling.controlplane.wal.disk import Disk
from podling.controlplane.wal.errors import (
    LOG_REMEDY,
    REPLACE_MEMBER,
    SNAPSHOT_REMEDY,
    DataDirectoryError,
)
from podling.controlplane.wal.part_file import PART_SUFFIX
from podling.controlplane.wal.segments import Identity

_PART_REMEDY = "Nothing: it is an unfinished file, which the next start removes"
_PASSED_OVER_REMEDY = (
    "Nothing: the member has used an older snapshot instead. Remove it if you like"
)
_NO_LOG_REMEDY = f"Nothing, if no member has run on the directory yet. {REPLACE_MEMBER}"
_OLDER_REMEDY = "Nothing: the member starts from the older snapshot and the log after it"


@dataclass(slots=True)
class Inspection:
    """The contents and problems found in a data directory."""

    path: Path
    format: int | None = None
    identity: Identity | None = None
    """The cluster and member ID; None if `member.json` cannot be read."""
    log: LogReport = field(default_factory=LogReport)
    snapshots: list[SnapshotReport] = field(default_factory=list)
    """The reports on the snapshot files, newest first."""
    problems: list[Problem] = field(default_factory=list)
    """All problems found, including those of the log."""

    @property
    def starts(self) -> bool:
        """Whether a member can start on this directory."""
        return all(problem.harmless for problem in self.problems)

    @property
    def newest(self) -> SnapshotMeta:
        """The newest snapshot that can be read."""
        readable = whole(self.snapshots)
        return (readable[0].meta if readable else None) or SnapshotMeta()

    @property
    def is_void(self) -> bool:
        """Whether the log does not continue from the newest snapshot, so that a start will reset
        it.
        """
        return not log_reader.continues(self.log.entries, self.newest)

    @property
    def last_index(self) -> int:
        """The last index that a starting member would find, in the log or in a snapshot."""
        if self.is_void or not self.log.entries:
            return self.newest.index
        return self.log.entries[-1].index

    def configuration(self) -> tuple[int, Configuration] | None:
        """Return the index and the value of the newest configuration, whether committed or not."""
        in_log = None if self.is_void else self.log.configuration()
        in_snapshot = (self.newest.index, self.newest.configuration)
        if in_log is not None and in_log[0] > in_snapshot[0]:
            return in_log
        return in_snapshot if whole(self.snapshots) else None


def inspect(disk: Disk, path: Path) -> Inspection:
    """Inspect a data directory. Raises OfflineError if `path` is not one, and OSError."""
    known = (data_dir.IDENTITY, "wal", "snapshots")
    if not disk.exists(path) or not any(disk.exists(path / name) for name in known):
        raise OfflineError(f"{path} is not the data directory of a member: it has no {known[0]}")
    found = Inspection(path)
    _read_identity(disk, found)
    found.log = inspect_log(disk, path / "wal")
    found.problems += found.log.problems
    if found.identity and found.log.identity not in (None, found.identity):
        what = f"the log belongs to {found.log.identity}, not to {found.identity}"
        found.problems.append(Problem(path / "wal", None, what, LOG_REMEDY))
    _read_snapshots(disk, found)
    if found.starts:
        _check_complete(found)
    return found


def _read_identity(disk: Disk, found: Inspection) -> None:
    path = found.path / data_dir.IDENTITY
    try:
        found.identity, found.format = data_dir.parse_identity(path, disk.read(path))
    except FileNotFoundError:
        what = "it is missing"
        found.problems.append(
            Problem(path, None, what, "Restore it, and no other file, from a copy")
        )
    except DataDirectoryError as error:
        found.problems.append(Problem(path, None, str(error), "See there"))


def _read_snapshots(disk: Disk, found: Inspection) -> None:
    directory = found.path / "snapshots"
    if not disk.exists(directory):
        return
    cluster_id = found.identity.cluster_id if found.identity else None
    for name in snapshot_file.names(disk, directory):
        try:
            found.snapshots.append(inspect_snapshot(disk, name.path, cluster_id))
        except FileNotFoundError:
            # A running member has just removed this snapshot because it has newer ones.
            continue
    # The snapshot of the initial membership does not count as a state to fall back to.
    readable = bool(whole(found.snapshots))
    for report in found.snapshots:
        if report.damage:
            remedy = _OLDER_REMEDY if readable else SNAPSHOT_REMEDY
            problem = Problem(report.path, report.offset, report.damage, remedy, harmless=readable)
            found.problems.append(problem)
    for file in disk.list_files(directory):
        part = file.endswith(PART_SUFFIX)
        if part or file.endswith(data_dir.DAMAGED_SUFFIX):
            what = "it is not complete" if part else "it was damaged"
            remedy = _PART_REMEDY if part else _PASSED_OVER_REMEDY
            found.problems.append(Problem(directory / file, None, what, remedy, harmless=True))


def _check_complete(found: Inspection) -> None:
    """Record a problem unless the log covers everything from the newest snapshot to the commit
    index.
    """
    entries, begun = found.log.entries, found.newest.index
    if not found.log.segments:
        missed = data_dir.needs_log(found.newest)
        remedy = LOG_REMEDY if missed else _NO_LOG_REMEDY
        problem = Problem(found.path / "wal", None, "there is no log", remedy, harmless=not missed)
        found.problems.append(problem)
    if found.is_void:
        what = f"it does not continue from the snapshot at entry {begun}, which was installed later"
        remedy = "Nothing: the next start resets the log after that snapshot"
        found.problems.append(Problem(found.path / "wal", None, what, remedy, harmless=True))
        return
    what = ""
    if entries and entries[0].index > begun + 1:
        what = f"the newest readable snapshot ends with entry {begun}, but the log begins with "
        what += str(entries[0].index)
    if found.last_index < found.log.hard_state.commit:
        what = f"{found.log.hard_state.commit} entries were committed, but it ends with "
        what += str(found.last_index)
    if what:
        found.problems.append(Problem(found.path, None, what, LOG_REMEDY))
