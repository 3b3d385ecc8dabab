"""Snapshot files, which are written under a temporary name, verified, renamed, and read in chunks.

A file has a record with the snapshot's metadata and cluster ID, records with chunks of state, and a
last record that counts them. A leader streams the file unchanged to a follower.
"""

import re
import struct
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from podling.controlplane.raft.messages import SnapshotMeta
from podling.controlplane.wal import encoding, records
from podling.controlplane.wal.disk import Disk
from podling.controlplane.wal.errors import SNAPSHOT_REMEDY, Damaged
from podling.controlplane.wal.part_file import PartFile
from podling.controlplane.wal.records import RecordKind

READ_BYTES = 256 * 1024
"""Size in bytes of the chunks in which files are read and streamed."""

_NAME = re.compile(r"([0-9a-f]{16})-([0-9a-f]{16})\.snap")
_HEAD = struct.Struct("<Q")
_END = struct.Struct("<QQ")


@dataclass(frozen=True, slots=True)
class SnapshotName:
    """A complete snapshot file, with the index and term from its name."""

    path: Path
    index: int
    term: int


def path_of(directory: Path, snapshot: SnapshotMeta) -> Path:
    return directory / f"{snapshot.index:016x}-{snapshot.term:016x}.snap"


def names(disk: Disk, directory: Path) -> list[SnapshotName]:
    """The snapshot files in `directory`, newest first."""
    found = [
        SnapshotName(directory / name, int(match[1], 16), int(match[2], 16))
        for name in disk.list_files(directory)
        if (match := _NAME.fullmatch(name))
    ]
    return sorted(found, key=lambda each: each.index, reverse=True)


def encode(cluster_id: int, snapshot: SnapshotMeta, state: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the bytes of a snapshot file one record at a time, consuming `state` lazily."""
    head = _HEAD.pack(cluster_id) + encoding.encode_snapshot(snapshot)
    data, checksum = records.encode(RecordKind.SNAPSHOT, head, 0)
    yield data
    count = size = 0
    for chunk in state:
        data, checksum = records.encode(RecordKind.CHUNK, chunk, checksum)
        yield data
        count, size = count + 1, size + len(chunk)
    yield records.encode(RecordKind.END, _END.pack(count, size), checksum)[0]


class SnapshotPart(PartFile):
    """A snapshot file being written, in jobs of the disk's worker."""

    def __init__(
        self, disk: Disk, directory: Path, snapshot: SnapshotMeta, *, received: bool = False
    ) -> None:
        """`received` marks a snapshot from a leader, which this member may also be saving
        itself.
        """
        super().__init__(disk, path_of(directory, snapshot), origin=".received" if received else "")

    def finish(self, cluster_id: int) -> None:
        """Sync the file, verify it by reading it back, and rename it. Raises Damaged."""
        self.seal(cluster_id)
        self.name()

    def seal(self, cluster_id: int) -> None:
        """Sync the file and verify it by reading it back. Raises Damaged."""
        if not self.size:
            raise Damaged(self.path, 0, "nothing was written", SNAPSHOT_REMEDY)
        self.sync()
        snapshot = check(self._disk, self.path, cluster_id)
        if path_of(self._target.parent, snapshot) != self._target:
            reason = f"it holds the state at {snapshot.index}, which is not what was announced"
            raise Damaged(self.path, 0, reason, SNAPSHOT_REMEDY)


def check(disk: Disk, path: Path, cluster_id: int) -> SnapshotMeta:
    """Verify a whole snapshot file and return its metadata. Raises Damaged."""
    for _ in read_state(disk, path, cluster_id):
        pass
    return read_head(disk, path, cluster_id)


def read_head(disk: Disk, path: Path, cluster_id: int | None) -> SnapshotMeta:
    """Return a snapshot file's metadata. A `cluster_id` of None accepts any cluster. Raises
    Damaged.
    """
    chunks = disk.read_chunks(path, READ_BYTES)
    try:
        for record in records.decode_stream(chunks):
            return _head(record, cluster_id)
    except records.Corrupt as corrupt:
        raise Damaged(path, corrupt.offset, corrupt.reason, SNAPSHOT_REMEDY) from corrupt
    raise Damaged(path, 0, "the file is empty", SNAPSHOT_REMEDY)


def read_state(disk: Disk, path: Path, cluster_id: int | None) -> Iterator[bytes]:
    """Yield the chunks of state in a snapshot file. Raises Damaged, possibly after yielding
    some.
    """
    count = size = 0
    complete = False
    try:
        for record in records.decode_stream(disk.read_chunks(path, READ_BYTES)):
            if complete:
                raise records.Corrupt(record.offset, "there is more after the end")
            if record.offset == 0:
                _head(record, cluster_id)
            elif record.kind == RecordKind.CHUNK:
                count, size = count + 1, size + len(record.payload)
                yield record.payload
            elif record.kind == RecordKind.END and record.payload == _END.pack(count, size):
                complete = True
            else:
                raise records.Corrupt(record.offset, f"unexpected record of kind {record.kind}")
    except records.Corrupt as corrupt:
        raise Damaged(path, corrupt.offset, corrupt.reason, SNAPSHOT_REMEDY) from corrupt
    if not complete:
        raise Damaged(path, 0, "the end is missing", SNAPSHOT_REMEDY)


def _head(record: records.Record, cluster_id: int | None) -> SnapshotMeta:
    if record.kind != RecordKind.SNAPSHOT or len(record.payload) < _HEAD.size:
        raise records.Corrupt(0, "this is not a snapshot")
    (found,) = _HEAD.unpack_from(record.payload)
    if cluster_id is not None and found != cluster_id:
        raise records.Corrupt(0, f"it belongs to cluster {found:x}, not to {cluster_id:x}")
    try:
        return encoding.decode_snapshot(record.payload, _HEAD.size)
    except encoding.UnknownFormat as error:
        raise records.Corrupt(0, str(error)) from error
