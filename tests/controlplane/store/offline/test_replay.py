"""Saved snapshots that are made without a running member."""

from pathlib import Path
from random import Random

import pytest

from podling.controlplane.raft.messages import Entry, EntryKind
from podling.controlplane.store.key_values import KeyValue
from podling.controlplane.store.machine import snapshots
from podling.controlplane.store.offline import current_keys, replay, saved_snapshot
from podling.controlplane.store.offline.errors import OfflineError
from podling.controlplane.wal.disk import OsDisk
from podling.tools.simulate.store.disk import MemoryDisk
from tests.controlplane.store.offline.directories import (
    THREE,
    WrittenMember,
    command_entry,
    configuration,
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
    assert (
        saved_snapshot.load(DISK, tmp_path / "saved", snapshots.read).store.compact_revision == 10
    )


def test_a_snapshot_beyond_all_logs_is_the_latest_state(tmp_path):
    ahead = WrittenMember(tmp_path / "ahead")
    ahead.machine.apply(20, 1, put(b"new"))
    ahead.save(20)
    ahead.stop()
    replay.save(DISK, [written(tmp_path / "long"), ahead.path], tmp_path / "saved")
    assert [kv.key for kv in current_keys.load(DISK, tmp_path / "saved").records] == [b"new"]


@pytest.mark.parametrize("source", ["keys", "log"])
def test_a_full_disk_is_left_without_a_partial_file(source):
    disk = MemoryDisk(Random(0))
    WrittenMember(Path("/m1"), disk, segment_bytes=600).stop()
    disk.make_directory(Path("/out"))
    disk.capacity = disk.used + 30
    with pytest.raises(OSError, match="No space"):
        if source == "keys":
            current_keys.save(disk, Path("/out/saved"), current_keys.CurrentKeys(1, [], {}))
        else:
            replay.save(disk, [Path("/m1")], Path("/out/saved"))
    assert disk.list_files(Path("/out")) == []


@pytest.mark.parametrize("order", [1, -1])
def test_a_higher_vote_commit_or_snapshot_does_not_make_a_shorter_log_the_latest(order):
    disk = MemoryDisk(Random(0))
    entries = [command_entry(index, put(b"a")) for index in (1, 2, 3)]
    short = WrittenMember(Path("/short"), disk, segment_bytes=600)
    short.write(entries[:2], 2, term=9)
    short.save(2)
    short.stop()
    long = WrittenMember(Path("/long"), disk, segment_bytes=600)
    long.write([*entries, configuration(4, THREE)], 1)
    long.stop()
    replay.save(disk, [short.path, long.path][::order], Path("/saved"))
    assert current_keys.load(disk, Path("/saved")).revision == 4


def test_a_damaged_directory_is_passed_over_only_on_request_and_never_the_last(tmp_path):
    damaged, intact = written(tmp_path / "damaged"), written(tmp_path / "intact")
    (damaged / "member.json").write_text("")
    with pytest.raises(OfflineError, match=r"no member would start on .*damaged"):
        replay.save(DISK, [intact, damaged], tmp_path / "saved")
    with pytest.raises(OfflineError, match=r"no member would start on .*damaged"):
        replay.save(DISK, [damaged], tmp_path / "saved", skip_damaged=True)
    assert replay.save(DISK, [damaged, intact], tmp_path / "saved", skip_damaged=True) == [damaged]
    assert current_keys.load(DISK, tmp_path / "saved").records
