"""What is read from logs whose records are all intact."""

import random
import struct
from pathlib import Path

import pytest

from podling.controlplane.raft.messages import Entry, EntryKind, HardState, SnapshotMeta
from podling.controlplane.wal import encoding, records, segments
from podling.controlplane.wal.disk import OsDisk
from podling.controlplane.wal.errors import Damaged
from podling.controlplane.wal.log_reader import (
    LogContents,
    continues,
    enter_term,
    read_log,
    with_base,
)
from podling.controlplane.wal.log_writer import LogWriter
from podling.controlplane.wal.records import RecordKind
from podling.controlplane.wal.segments import Identity
from podling.tools.simulate.store.disk import MemoryDisk

ENTRIES = [Entry(index, index, EntryKind.COMMAND, b"x") for index in (3, 4, 5)]


@pytest.mark.parametrize("index", [3, 4, 5, 6])
def test_a_log_continues_a_snapshot_only_if_it_has_its_last_entry(index):
    assert continues(ENTRIES, SnapshotMeta(index, index)) == (index <= 5)
    assert not continues(ENTRIES, SnapshotMeta(index, index - 1))


def test_the_vote_of_a_reset_is_kept_without_the_segment_that_follows(tmp_path):
    writer = LogWriter(OsDisk(), tmp_path, read_log(OsDisk(), tmp_path, Identity(1, 1)))
    writer.open()()
    before = set(tmp_path.iterdir())
    writer.reset(HardState(3, 7, 0), 5)()
    writer.close()()
    (following,) = set(tmp_path.iterdir()) - before
    following.unlink()
    assert read_log(OsDisk(), tmp_path, Identity(1, 1)).hard_state == HardState(3, 7, 5)


def test_an_entry_that_lacks_its_end_is_not_taken_for_a_shorter_one():
    with pytest.raises(encoding.UnknownFormat):
        encoding.decode_entries(encoding.encode_entries(ENTRIES)[:-1])


def head(sequence):
    return RecordKind.SEGMENT, struct.pack("<7Q", 1, 1, sequence, 1, 4, 2, 0)


def batch(*indexes):
    entries = [Entry(index, 1, EntryKind.NOOP, b"") for index in indexes]
    return RecordKind.BATCH, bytes(24) + encoding.encode_entries(entries)


def read(files):
    disk = MemoryDisk(random.Random(1))
    checksum = 0
    for sequence, parts in files.items():
        content = b""
        for kind, payload in parts:
            data, checksum = records.encode(kind, payload, checksum)
            content += data
        disk.open(segments.path_of(Path("/"), sequence, 1)).write(0, content, sync=True)
    return read_log(disk, Path("/"), Identity(1, 1))


@pytest.mark.parametrize(
    ("files", "offset", "reason"),
    [
        ({1: [head(1)], 3: [head(3)]}, 0, "segment 2 before it is missing"),
        ({1: [head(1)], 2: []}, 0, "the segment does not begin with its header"),
        ({1: [head(2)]}, 0, "the file is named as segment 1, but holds segment 2"),
        ({1: [batch(1)]}, 0, "a record of kind 2 is not allowed here"),
        ({1: [head(1), head(1)]}, 78, "a record of kind 1 is not allowed here"),
        ({1: [head(1), (RecordKind.CHUNK, b"")]}, 78, "unknown kind of record 17"),
        ({1: [head(1), batch(1, 2, 3), batch(5)]}, 190, "entry 5 does not follow entry 3"),
    ],
)
def test_a_gap_or_a_misplaced_record_is_damage(files, offset, reason):
    with pytest.raises(Damaged) as damage:
        read(files)
    assert damage.value.offset == offset
    assert damage.value.reason.startswith(reason)


def test_the_head_of_a_segment_has_the_vote():
    assert read({26: [head(26)]}).hard_state == HardState(4, 2, 0)


@pytest.mark.parametrize(("first", "kept"), [(2, [2]), (3, [3]), (4, [3, 4]), (6, [3, 4, 5, 6])])
def test_an_entry_replaces_all_from_its_index_on(first, kept):
    assert [
        each.index for each in read({1: [head(1), batch(3, 4, 5), batch(first)]}).entries
    ] == kept


@pytest.mark.parametrize(("index", "dropped", "term"), [(2, 0, 0), (3, 1, 3), (5, 1, 3)])
def test_only_an_entry_within_the_snapshot_is_given_up_for_its_term(index, dropped, term):
    assert with_base(ENTRIES, SnapshotMeta(index, index)) == (tuple(ENTRIES[dropped:]), term)


@pytest.mark.parametrize(("term", "state"), [(4, HardState(4, 2, 3)), (5, HardState(5, 0, 9))])
def test_only_a_snapshot_of_a_later_term_replaces_the_vote(term, state):
    contents = LogContents(Identity(1, 1), HardState(4, 2, 3))
    enter_term(contents, SnapshotMeta(9, term))
    assert contents.hard_state == state


def test_an_entry_cannot_be_shorter_than_its_head():
    whole = encoding.encode_entries(ENTRIES)
    with pytest.raises(encoding.UnknownFormat):
        encoding.decode_entries(struct.pack("<IBB", 2, 1, 1) + whole)
