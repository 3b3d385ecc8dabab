"""What is read from a log whose member died while it installed a snapshot."""

import pytest

from podling.controlplane.raft.messages import Entry, EntryKind, HardState, SnapshotMeta
from podling.controlplane.wal import encoding
from podling.controlplane.wal.disk import OsDisk
from podling.controlplane.wal.log_reader import continues, read_log
from podling.controlplane.wal.log_writer import LogWriter
from podling.controlplane.wal.segments import Identity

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
