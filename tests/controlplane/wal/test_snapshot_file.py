"""A snapshot file whose records are all intact may still be no snapshot."""

import struct

import pytest

from podling.controlplane.raft.messages import SnapshotMeta
from podling.controlplane.wal import encoding, records, snapshot_file
from podling.controlplane.wal.disk import OsDisk
from podling.controlplane.wal.errors import Damaged
from podling.controlplane.wal.records import RecordKind
from podling.controlplane.wal.snapshot_file import SnapshotPart
from tests.controlplane.wal.open_files import open_files

META = SnapshotMeta(5, 1)
HEAD = (RecordKind.SNAPSHOT, struct.pack("<Q", 0xC1) + encoding.encode_snapshot(META))
CHUNK = (RecordKind.CHUNK, b"state")
END = (RecordKind.END, struct.pack("<QQ", 1, 5))


def check(path, parts):
    content = b""
    checksum = 0
    for kind, payload in parts:
        data, checksum = records.encode(kind, payload, checksum)
        content += data
    path.write_bytes(content)
    return snapshot_file.check(OsDisk(), path, 0xC1)


def test_a_head_its_chunks_and_their_count_are_a_snapshot(tmp_path):
    assert check(tmp_path / "a.snap", [HEAD, CHUNK, END]) == META


@pytest.mark.parametrize(
    ("parts", "reason"),
    [
        ([HEAD, CHUNK], "the end is missing"),
        ([HEAD, END], "unexpected record"),
        ([HEAD, CHUNK, (RecordKind.BATCH, END[1])], "unexpected record"),
        ([HEAD, CHUNK, END, CHUNK], "there is more after the end"),
        ([(RecordKind.CHUNK, HEAD[1]), CHUNK, END], "this is not a snapshot"),
        ([(RecordKind.SNAPSHOT, b""), CHUNK, END], "this is not a snapshot"),
    ],
)
def test_any_other_sequence_of_records_is_damage(tmp_path, parts, reason):
    with pytest.raises(Damaged, match=reason):
        check(tmp_path / "a.snap", parts)


def test_only_a_reader_that_names_no_cluster_accepts_any(tmp_path):
    check(tmp_path / "a.snap", [HEAD, CHUNK, END])
    assert snapshot_file.read_head(OsDisk(), tmp_path / "a.snap", None) == META
    with pytest.raises(Damaged, match="cluster c1, not to 0"):
        snapshot_file.read_head(OsDisk(), tmp_path / "a.snap", 0)


def test_a_part_replaces_an_earlier_attempt_and_leaves_nothing_when_abandoned(tmp_path):
    part = SnapshotPart(OsDisk(), tmp_path, META)
    part.path.write_bytes(b"an earlier attempt")
    with pytest.raises(Damaged, match="nothing was written"):
        part.finish(0xC1)
    part.write(b"new")
    (tmp_path / "link").hardlink_to(part.path)
    for _ in range(2):
        part.abandon()
    assert [each.read_bytes() for each in tmp_path.iterdir()] == [b"new"]
    assert open_files(tmp_path) == []
