"""What is found in logs that are put together record by record."""

import pytest

from podling.controlplane.raft.messages import Entry, EntryKind, HardState
from podling.controlplane.store.offline.inspection import inspect
from podling.controlplane.store.offline.log_inspection import Problem
from podling.controlplane.wal import encoding, records, segments
from podling.controlplane.wal.disk import OsDisk
from podling.controlplane.wal.errors import LOG_REMEDY
from podling.controlplane.wal.records import RecordKind
from tests.controlplane.store.offline.directories import ME


def head(sequence=1, identity=ME):
    return RecordKind.SEGMENT, segments.encode_head(
        segments.SegmentHead(identity, sequence, 1, HardState(7, 0, 0))
    )


def batch(*indexes, term=1, commit=0, kind=RecordKind.BATCH):
    entries = encoding.encode_entries(Entry(each, term, EntryKind.NOOP, b"") for each in indexes)
    return kind, encoding.encode_hard_state(HardState(term, 0, commit)) + entries


def inspected(path, *files):
    """Return the inspection, and the file and the offset of the last record."""
    (path / "member.json").write_text('{"format": 2, "cluster_id": "c1", "member_id": "a"}')
    (path / "wal").mkdir()
    (path / "wal" / "notes.txt").touch()
    checksum = 0
    for sequence, contents in enumerate(files, 1):
        file, data = segments.path_of(path / "wal", sequence, 1), b""
        for kind, payload in contents:
            record, checksum = records.encode(kind, payload, checksum)
            offset, data = len(data), data + record
        file.write_bytes(data + bytes(100))
    return inspect(OsDisk(), path), file, offset


@pytest.mark.parametrize(
    ("batches", "entries", "term", "span"),
    [
        ([], [], 7, (0, 0)),
        ([batch(1, 2), batch(3, 4, 5), batch(term=2)], [(n, 1) for n in range(1, 6)], 2, (1, 5)),
        ([batch(1, 2, 3), batch(2, term=2)], [(1, 1), (2, 2)], 2, (1, 2)),
        ([batch(1), batch(term=3, kind=RecordKind.RESET)], [], 3, (1, 1)),
    ],
)
def test_later_records_replace_earlier_ones(tmp_path, batches, entries, term, span):
    found, file, _ = inspected(tmp_path, [head(), *batches])
    assert ([each[:2] for each in found.log.entries], found.log.hard_state.term) == (entries, term)
    (segment,), size = found.log.segments, file.stat().st_size
    assert (segment.size, segment.end, segment.records) == (size, size - 100, 1 + len(batches))
    assert (segment.first_index, segment.last_index) == span
    assert (segment.formats, found.problems) == ({records.VERSION}, [])


@pytest.mark.parametrize(
    ("files", "what"),
    [
        ([[head(), batch(1, 2, 3), batch(5, 6)]], "entries 4 to 4 are missing before it"),
        ([[head(), head()]], f"a record of kind {RecordKind.SEGMENT} is not allowed here"),
        ([[batch(1)]], f"a record of kind {RecordKind.BATCH} is not allowed here"),
        ([[head(), (99, b"")]], "unknown kind of record 99"),
        ([[head(4)]], "the file is named as segment 1, but holds segment 4"),
        (
            [[head()], [head(2, segments.Identity(1, 2))]],
            "the segment belongs to member 2 of cluster 1",
        ),
    ],
)
def test_a_record_that_does_not_fit_is_reported_at_its_place(tmp_path, files, what):
    found, file, offset = inspected(tmp_path, *files)
    assert found.problems == [Problem(file, offset, what, LOG_REMEDY)]


@pytest.mark.parametrize(
    ("only", "what"),
    [
        (batch(2, 3), "the newest readable snapshot ends with entry 0, but the log begins with 2"),
        (batch(1, 2, 3, commit=4), "4 entries were committed, but it ends with 3"),
    ],
)
def test_entries_that_are_missing_at_either_end_are_reported(tmp_path, only, what):
    found, *_ = inspected(tmp_path, [head(), only])
    assert found.problems == [Problem(tmp_path, None, what, LOG_REMEDY)]
