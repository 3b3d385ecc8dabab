"""The names, sizes and durability of the segments that a writer leaves."""

import random
from pathlib import Path

import pytest

from podling.controlplane.raft.messages import Entry, EntryKind, HardState
from podling.controlplane.wal import segments
from podling.controlplane.wal.disk import OsDisk
from podling.controlplane.wal.log_reader import read_log
from podling.controlplane.wal.log_writer import LogWriter
from podling.controlplane.wal.segments import Identity
from podling.tools.simulate.store.disk import MemoryDisk
from tests.controlplane.wal.open_files import open_files

ME = Identity(0xC1, 0xA)
ROOT = Path("/")
HEAD = 78
"""The bytes of a segment's first record."""


def entry(index, size=100):
    """An entry that makes a record of `size` bytes."""
    return Entry(index, 1, EntryKind.COMMAND, b"x" * (size - 68))


def opened(disk, *segment_bytes, directory=ROOT):
    writer = LogWriter(disk, directory, read_log(disk, directory, ME), *segment_bytes)
    writer.open()()
    return writer


def names(disk):
    return [(int(name[:16], 16), int(name[17:33], 16)) for name in disk.list_files(ROOT)]


@pytest.fixture
def disk():
    return MemoryDisk(random.Random(1))


@pytest.mark.parametrize("restarts", [False, True])
def test_a_full_segment_is_followed_by_one_named_after_its_first_entry(disk, restarts):
    writer = opened(disk, HEAD + 200)
    for index in range(1, 6):
        writer = opened(disk, HEAD + 200) if restarts else writer
        writer.append(None, [entry(index)])()
    writer.reset(None, 30)()
    expected = [(1, 1), (2, 3), (3, 5), (4, 31)]
    for index, removed in (2, 0), (3, 1), (4, 1), (99, 3):
        writer.remove_before(index)()
        assert names(disk) == expected[removed:]


@pytest.mark.parametrize(("segment_bytes", "step"), [(512, 512), (4 << 20, 1 << 20)])
def test_room_is_allocated_and_synced_ahead_so_that_most_appends_are_one_write(
    tmp_path, segment_bytes, step
):
    durable = []
    writer = opened(OsDisk(before_write=durable.append), segment_bytes, directory=tmp_path)
    (path,) = tmp_path.iterdir()
    assert path.stat().st_size == step
    durable.clear()
    writer.append(None, [entry(1)])()
    plain = durable.copy()
    durable.clear()
    writer.append(None, [entry(2, 2 * step - HEAD - 100)])()
    writer.close()()
    assert (durable, path.stat().st_size) == ([False, True, *plain], 2 * step)


def test_a_record_that_was_read_after_a_failed_sync_survives_the_next_power_cut():
    for seed in range(8):
        disk = MemoryDisk(random.Random(seed))
        writer = opened(disk, 4096)
        disk.failing_syncs = 1
        with pytest.raises(OSError, match="Input/output"):
            writer.append(None, [entry(1, 2000)])()
        disk.kill()
        opened(disk, 4096)
        disk.crash()
        assert read_log(disk, ROOT, ME).entries == [entry(1, 2000)]


def test_only_the_last_segment_is_open_and_a_leftover_does_not_become_part_of_it(tmp_path):
    path = segments.path_of(tmp_path, 2, 6)
    path.with_suffix(".part").write_bytes(b"x" * 2000)
    writer = opened(OsDisk(), 512, directory=tmp_path)
    writer.reset(None, 5)()
    assert (open_files(tmp_path), path.stat().st_size) == ([path.name], 512)
    for _ in range(2):
        writer.close()()
    assert open_files(tmp_path) == []
    with pytest.raises(RuntimeError, match="not open"):
        writer.append(None, [])()


def test_a_writer_that_could_not_begin_a_segment_can_be_closed(disk):
    writer = opened(disk, 512)
    disk.capacity = disk.used
    with pytest.raises(OSError, match="No space"):
        writer.reset(None, 5)()
    writer.close()()


def test_a_new_segment_survives_a_power_cut_with_its_head():
    for seed in range(8):
        disk = MemoryDisk(random.Random(seed))
        opened(disk, 512)
        disk.crash()
        assert read_log(disk, ROOT, ME).end == HEAD


def test_jobs_write_the_same_files_however_far_the_disk_lags_behind_the_writer():
    def jobs(writer):
        yield writer.open()
        for index in range(2, 7):
            yield writer.append(HardState(index, 9, index - 1), [entry(index)])
        yield writer.remove_before(3)
        yield writer.reset(None, 30)
        yield writer.append(HardState(8, 7, 31), [entry(31)])
        yield writer.close()

    def files(prepare):
        disk = MemoryDisk(random.Random(1))
        opened(disk, HEAD + 200).append(None, [entry(1)])()
        for job in prepare(jobs(LogWriter(disk, ROOT, read_log(disk, ROOT, ME), HEAD + 200))):
            job()
        return {name: disk.read(ROOT / name) for name in disk.list_files(ROOT)}

    assert files(list) == files(iter)


def test_a_new_segment_commits_nothing_of_a_batch_that_finds_no_room_in_it(disk):
    writer = opened(disk, HEAD + 100)
    writer.append(HardState(3, 7, 1), [entry(1)])()
    disk.capacity = disk.used + 500
    with pytest.raises(OSError, match="No space"):
        writer.append(HardState(4, 8, 2), [entry(2, 2000)])()
    assert names(disk) == [(1, 1), (2, 2)]
    assert read_log(disk, ROOT, ME).hard_state == HardState(3, 7, 1)


@pytest.mark.parametrize("restarts", [False, True])
def test_a_segment_follows_the_last_entry_and_vote_and_not_overwritten_ones(disk, restarts):
    writer = opened(disk, HEAD + 300)
    writer.append(HardState(3, 7, 1), [entry(index) for index in range(1, 5)])()
    writer.append(HardState(4, 8, 1), [entry(2), entry(3)])()
    writer = opened(disk, HEAD + 300) if restarts else writer
    writer.append(None, [entry(4)])()
    assert names(disk) == [(1, 1), (2, 4)]
    assert read_log(disk, ROOT, ME).hard_state == HardState(4, 8, 1)
