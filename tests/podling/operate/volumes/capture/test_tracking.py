"""Changes that the journal does not name, or names wrongly."""

import mmap
import os
from pathlib import Path

import pytest
from msgspec.structs import replace

from podling.operate.volumes.capture.blocks import BLOCK, CHUNK
from podling.operate.volumes.capture.difference import LARGE
from tests.contract.disks import order
from tests.podling.operate.volumes.replication.pair import Pair, aged, described

NO_PAUSE = replace(order(), pause=0)


def settled(pair):
    """Copy the volume when the stamps of all its files are proven."""
    aged(pair.volume)
    pair.copy()


def test_an_overflow_of_the_kernel_s_queue_forces_a_listing(pair):
    for name in ("a", "b", "last"):
        (pair.volume / name).write_text("one")
    settled(pair)
    most = int(Path("/proc/sys/fs/inotify/max_queued_events").read_text())
    if most > 100_000:
        pytest.skip("the kernel's queue is too long to fill")
    with pair.watches.lock:
        for number in range(most + 1):
            os.utime(pair.volume / "ab"[number % 2])
        (pair.volume / "last").write_text("two")
    pair.copy()
    assert described(pair.arrive()) == described(pair.volume)


@pytest.mark.parametrize("watches", [0, 1])
def test_directories_without_a_watch_are_listed(tmp_path, watches):
    with Pair(tmp_path / "a", tmp_path / "b", watches=watches) as pair:
        (pair.volume / "a/b").mkdir(parents=True)
        (pair.volume / "a/b/file").write_text("one")
        settled(pair)
        (pair.volume / "a/b/file").write_text("two")
        pair.copy()
        assert described(pair.arrive()) == described(pair.volume)


@pytest.mark.parametrize("is_anonymous", [False, True])
def test_a_write_under_a_name_that_is_gone_reaches_the_file_s_other_name(pair, is_anonymous):
    if is_anonymous:
        file = os.open(pair.volume, os.O_TMPFILE | os.O_WRONLY, 0o600)
    else:
        file = os.open(pair.volume / "first", os.O_CREAT | os.O_WRONLY, 0o600)
    with open(file, "wb", buffering=0) as opened:
        os.link(f"/proc/self/fd/{file}", pair.volume / "file", follow_symlinks=True)
        (pair.volume / "first").unlink(missing_ok=True)
        settled(pair)
        opened.write(b"two")
        pair.copy()
    assert (pair.arrive() / "file").read_text() == "two"


@pytest.mark.parametrize("stays_open", [False, True])
def test_a_mapping_that_comes_and_goes_between_two_copies_is_noticed(pair, stays_open):
    pair.family.pids = [os.getpid()] if stays_open else []
    (pair.volume / "file").write_text("one")
    with (pair.volume / "file").open("r+b") as file:
        settled(pair)
        with mmap.mmap(file.fileno(), 0, trackfd=False) as memory:
            memory[:] = b"two"
        if not stays_open:
            file.close()
        pair.copy(ordered=NO_PAUSE)
        assert (pair.arrive() / "file").read_text() == "two"


def test_the_last_copy_before_a_move_finds_a_change_that_no_watch_has_seen(pair, tmp_path):
    (pair.volume / "file").write_text("one")
    (tmp_path / "outside").hardlink_to(pair.volume / "file")
    settled(pair)
    (tmp_path / "outside").write_text("two")
    pair.copy(closed=1)
    assert (pair.arrive() / "file").read_text() == "two"


@pytest.mark.parametrize("is_rewritten", [False, True])
def test_a_log_that_was_also_truncated_is_not_taken_for_one_that_only_grew(pair, is_rewritten):
    pair.family.pids = [os.getpid()]
    with (pair.volume / "log").open("ab", buffering=0) as log:
        log.write(b"1" * LARGE)
        settled(pair)
        if is_rewritten:
            log.truncate(LARGE - 2 * CHUNK)
            log.write(b"2" * 2 * CHUNK)
        log.write(b"3" * BLOCK)
        pair.copy(ordered=NO_PAUSE)
        assert pair.sent_bytes() == BLOCK + (2 * CHUNK if is_rewritten else 0)
        assert described(pair.arrive()) == described(pair.volume)
