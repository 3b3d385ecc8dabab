"""What is found in logs that are put together record by record."""

import pytest

from podling.controlplane.raft.messages import Entry, EntryKind, HardState
from podling.controlplane.store.offline.inspection import inspect
from podling.controlplane.store.offline.log_inspection import LogReport, Problem, inspect_log
from podling.controlplane.wal import encoding, records, segments
from podling.controlplane.wal.disk import OsDisk
from podling.controlplane.wal.errors import LOG_REMEDY
from podling.controlplane.wal.records import RecordKind
from tests.controlplane.store.offline.directories import ME, THREE, configuration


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


@pytest.mark.parametrize("harm", ["removed", "removed after the listing", "emptied"])
def test_the_log_is_read_on_after_a_lost_segment(tmp_path, harm):
    _, last, _ = inspected(tmp_path, [head(), batch(1)], [head(2)], [head(3), batch(2)])
    lost = segments.path_of(last.parent, 2, 1)
    lost.unlink()
    expected = Problem(last, 0, "segment 2 before it is missing", LOG_REMEDY)
    if harm == "emptied":
        lost.touch()
        expected = Problem(lost, 0, "the segment does not begin with its header record", LOG_REMEDY)
    elif harm != "removed":
        lost.symlink_to("gone")
    log = inspect_log(OsDisk(), last.parent)
    assert log.problems[: 1 if harm == "emptied" else None] == [expected]
    assert [each.index for each in log.entries] == [1, 2]


@pytest.mark.parametrize(("damaged", "reported", "read"), [(1, 1, 2), (3, 3, 4), (22, 20, 20)])
def test_up_to_twenty_damaged_records_of_a_file_are_reported_and_passed(
    tmp_path, damaged, reported, read
):
    pairs = [each for n in range(damaged) for each in (batch(), batch(n + 2))]
    _, file, _ = inspected(tmp_path, [head(), batch(1), *pairs])
    data = bytearray(file.read_bytes())
    victims = list(records.decode(bytes(data), None, 0))[2::2]
    for record in victims:
        data[record.end - 10] ^= 1
    file.write_bytes(data)
    log = inspect_log(OsDisk(), file.parent)
    assert [each.offset for each in log.problems] == [each.offset for each in victims[:reported]]
    assert [each.index for each in log.entries] == list(range(1, read + 1))


@pytest.mark.parametrize("cut", [False, True], ids=["garbled", "cut short"])
def test_a_segment_without_an_intact_record_has_two_problems(tmp_path, cut):
    _, file, _ = inspected(tmp_path, [head()])
    file.write_bytes(file.read_bytes()[:30] if cut else b"x" * 100)
    problems = inspect_log(OsDisk(), file.parent).problems
    assert [(each.offset, each.harmless) for each in problems] == [(0, cut), (0, False)]


def test_a_segment_of_another_history_breaks_the_chain_of_checksums(tmp_path):
    _, file, _ = inspected(tmp_path, [head()], [head(2)])
    file.write_bytes(records.encode(*head(2), 12345)[0])
    assert not inspect(OsDisk(), tmp_path).starts


def test_a_record_whose_payload_cannot_be_read_is_reported(tmp_path):
    found, file, offset = inspected(tmp_path, [head(), (RecordKind.BATCH, batch(1)[1][:-1])])
    assert [(each.path, each.offset) for each in found.problems] == [(file, offset)]


def test_the_newest_readable_configuration_counts():
    entries = [configuration(index, THREE) for index in range(1, 5)]
    entries[2] = entries[2]._replace(data=b"?")
    entries[3] = entries[3]._replace(kind=EntryKind.COMMAND)
    assert LogReport(entries=entries).configuration() == (2, THREE)
