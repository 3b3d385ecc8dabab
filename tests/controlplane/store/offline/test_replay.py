"""Saved snapshots that are made without a running member."""

import pytest

from podling.controlplane.raft.messages import Entry, EntryKind
from podling.controlplane.store.key_values import KeyValue
from podling.controlplane.store.offline import current_keys, replay
from podling.controlplane.wal.disk import OsDisk
from tests.controlplane.store.offline.directories import (
    WrittenMember,
    command_entry,
    put,
    recovered,
    written,
)

DISK = OsDisk()


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize(
    ("term", "keys"), [(1, [b"key-%d" % n for n in range(2, 10)]), (2, [b"new"])]
)
def test_the_whole_log_with_the_latest_term_and_index_is_applied_once(tmp_path, order, term, keys):
    short = WrittenMember(tmp_path / "short")
    short.write([Entry(1, term, EntryKind.NOOP, b""), command_entry(2, put(b"new"), term)], 0, term)
    short.stop()
    replay.save(DISK, [written(tmp_path / "long"), short.path][::order], tmp_path / "saved")
    saved = current_keys.load(DISK, tmp_path / "saved")
    assert (sorted(each.key for each in saved.records), saved.revision) == (keys, len(keys) + 1)
    assert recovered(short.path).entries, "the directory is no longer locked"


def test_current_keys_keep_their_records_and_leases_at_the_next_revision(tmp_path):
    keys = current_keys.CurrentKeys(9, [KeyValue(b"a", b"1", 2, 9, 3, 7)], {7: 60})
    current_keys.save(DISK, tmp_path / "saved", keys)
    assert current_keys.load(DISK, tmp_path / "saved") == keys._replace(revision=10)
