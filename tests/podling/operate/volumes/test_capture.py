"""Captures of real directories, with real processes as their writers."""

import contextlib
import io
import mmap
import os
import random
import signal
import stat
import sys
import time
from types import SimpleNamespace

import pytest

from podling.node.runtime.shim import process_table
from podling.operate.volumes import pausing, records, unpacking, writers
from podling.operate.volumes.capture import Capture, is_settled
from podling.operate.volumes.records import Block, End, Entry
from podling.operate.volumes.spool import BLOCK, CHUNK, Copy
from podling.operate.volumes.trees import Tree
from tests.podling.operate.volumes.families import IDLE, Family, restored, running
from tests.waiting import eventually

MAPPING = """
import itertools, mmap, os
files = [mmap.mmap(os.open(name, os.O_RDWR), 0) for name in "ab"]
print(flush=True)
for number in itertools.count(1):
    for file in files:
        file[-8:] = number.to_bytes(8)
"""
PAUSING = """
import sys
from podling.operate.volumes import pausing
from podling.node.runtime.shim import process_table
with pausing.paused(lambda: [process_table.stat(int(sys.argv[1]))], lambda: None):
    print(flush=True)
    input()
"""


@pytest.fixture
def volume(tmp_path):
    (tmp_path / "spool").mkdir()
    (tmp_path / "volume").mkdir()
    return tmp_path / "volume"


def capturing(volume, family, limit=30.0):
    return contextlib.closing(Capture({"v": volume}, volume.parent / "spool", family, limit))


def described(top):
    return {
        path.relative_to(top): (s.st_mode, s.st_uid, s.st_gid, s.st_mtime_ns, s.st_nlink)
        for path in (top, *top.rglob("*"))
        for s in [path.lstat()]
    }


def test_a_volume_keeps_its_owners_modes_times_links_and_holes(volume, tmp_path):
    (volume / "closed").mkdir()
    with (volume / "closed/sparse").open("wb") as file:
        file.seek(1 << 32)
        file.write(b"end")
    (volume / os.fsdecode(b"\xff")).hardlink_to(volume / "closed/sparse")
    (volume / "outside").symlink_to(tmp_path)
    os.mkfifo(volume / "pipe")
    if os.geteuid() == 0:
        os.chown(volume / "closed/sparse", 7, 8)
    (volume / "closed/sparse").chmod(0o4750)
    (volume / "closed").chmod(0o500)

    with capturing(volume, Family()) as capture:
        capture.take()
        copy = restored(capture, tmp_path / "copy")

    assert described(copy) == described(volume)
    assert (copy / "outside").readlink() == tmp_path
    assert (copy / "closed/sparse").stat().st_blocks < 1000
    with (copy / "closed/sparse").open("rb") as file:
        file.seek((1 << 32) - 1)
        assert file.read() == b"\0end"
    assert [each.stat().st_mode & 0o7777 for each in (tmp_path / "spool").iterdir()] == [0o600]


def test_a_copy_follows_any_writes_and_truncations_also_if_updates_are_cut_short(tmp_path):
    rng, copy = random.Random(1), Copy(str(tmp_path / "copy"))
    with (tmp_path / "file").open("w+b", buffering=0) as file:
        for _ in range(300):
            at = rng.choice([rng.randrange(12 * BLOCK), rng.randrange(12) * BLOCK])
            if rng.random() < 0.4:
                file.truncate(at)
            else:
                os.pwrite(file.fileno(), rng.choice([b"\0", b"x"]) * rng.randrange(2 * BLOCK), at)
            with contextlib.closing(copy.update(file.fileno(), file.seek(0, 2))) as steps:
                if rng.random() < 0.3:
                    next(steps, None)
                    continue
                list(steps)
            assert (tmp_path / "copy").read_bytes() == (tmp_path / "file").read_bytes()


@pytest.mark.ci
def test_files_that_change_through_memory_are_of_one_new_moment_each_time(volume, tmp_path):
    def count(path):
        return int.from_bytes(path.read_bytes()[-8:])

    for name in "ab":
        (volume / name).write_bytes(bytes(1 << 20))
    with (
        running(sys.executable, "-c", MAPPING, cwd=volume) as writer,
        capturing(volume, Family(writer.pid)) as capture,
    ):
        for number in range(20):
            acknowledged = count(volume / "b")
            capture.take()
            copy = restored(capture, tmp_path / str(number))
            assert count(copy / "a") - count(copy / "b") in (0, 1)
            assert count(copy / "b") >= acknowledged


def test_a_writer_that_is_not_paused_fails_the_capture(volume):
    class Intruding(Capture):
        def _read(self, changed):
            is_read = super()._read(changed)
            with (volume / "log").open("a") as file:
                file.write("more")
            return is_read

    capture = Intruding({"v": volume}, volume.parent / "spool", Family(), 1.0)
    with contextlib.closing(capture), pytest.raises(OSError, match="keeps changing it"):
        capture.take()


def test_a_pause_that_would_be_too_long_is_not_tried(volume):
    with running(*IDLE) as writer:
        family = Family(writer.pid)
        with (
            capturing(volume, family, 1e-9) as capture,
            pytest.raises(OSError, match=r"podling\.io/max-pause=5s"),
        ):
            capture.take()
    assert family.pauses == []


@pytest.mark.ci
def test_processes_resume_if_the_one_that_paused_them_is_killed():
    with running(*IDLE) as writer:
        with running(sys.executable, "-c", PAUSING, str(writer.pid)):
            assert process_table.stat(writer.pid).state == "T"
        eventually(lambda: process_table.stat(writer.pid).state != "T", 10, lambda: "SIGCONT")


def test_a_process_that_somebody_else_has_stopped_stays_so():
    with running(*IDLE) as writer:
        writer.send_signal(signal.SIGSTOP)
        os.waitpid(writer.pid, os.WUNTRACED)
        with pausing.paused(lambda: [process_table.stat(writer.pid)], lambda: None):
            pass
        assert process_table.stat(writer.pid).state == "T"


def test_volumes_that_pods_use_together_are_one_group():
    used = [{"a", "b"}, {"c", "d"}, {"b", "c"}]
    assert writers.groups("abcde", used) == [["a", "b", "c", "d"], ["e"]]


def entry(path, kind=stat.S_IFREG, **fields):
    return Entry(path, kind | 0o777, 0, 0, 0, **fields)


@pytest.mark.parametrize(
    "stream",
    [
        [entry(b"../escaped")],
        [entry(b"/escaped")],
        [entry(b"up", stat.S_IFLNK, link=b".."), entry(b"up/escaped")],
        [entry(b"up", stat.S_IFLNK, link=b"../escaped"), entry(b"up")],
        [entry(b"up", stat.S_IFLNK, link=b"../secret"), entry(b"hard", link=b"up")],
        [entry(b"hard", link=b"../secret")],
        [entry(b"device", stat.S_IFCHR)],
        [entry(b"file", size=1), Block(1, b"x")],
        [Block(0, b"x")],
    ],
)
def test_records_that_no_capture_makes_are_refused(tmp_path, stream):
    (tmp_path / "secret").touch(0o600)
    with pytest.raises((OSError, ValueError)):
        unpacking.unpack(iter([*stream, End()]), tmp_path / "volume")
    assert sorted(each.name for each in tmp_path.iterdir()) == ["secret", "volume"]
    assert (tmp_path / "secret").stat().st_mode & 0o777 == 0o600


def test_a_stream_that_is_cut_off_is_noticed(tmp_path):
    assert not unpacking.unpack(iter([entry(b"file")]), tmp_path / "volume")
    with pytest.raises(ValueError, match="cut off"):
        list(records.decode(io.BytesIO(records.encode(End())[:-1]).read))


def test_a_change_behind_unchanged_blocks_and_a_final_hole_are_kept(volume, tmp_path):
    with (volume / "file").open("wb", buffering=0) as file, capturing(volume, Family()) as capture:
        file.write(b"x" * 2 * CHUNK)
        file.truncate(4 * CHUNK)
        capture.take()
        os.pwrite(file.fileno(), b"y", CHUNK + 1)
        capture.take()
        copy = restored(capture, tmp_path / "copy")
    assert (copy / "file").read_bytes() == (volume / "file").read_bytes()


def test_a_block_far_into_a_file_can_become_zeros_again(tmp_path):
    copy, offset = Copy(str(tmp_path / "copy")), (1 << 26) + BLOCK
    with (tmp_path / "file").open("w+b", buffering=0) as file:
        for byte in (b"x", b"\0"):
            os.pwrite(file.fileno(), byte * BLOCK, offset)
            list(copy.update(file.fileno(), offset + BLOCK))
    with (tmp_path / "copy").open("rb") as file:
        assert os.pread(file.fileno(), BLOCK, offset) == bytes(BLOCK)


def test_a_large_file_travels_in_records_that_can_be_read(volume):
    (volume / "file").write_bytes(b"x" * (records.RECORD_MAX + 1))
    with capturing(volume, Family()) as capture:
        capture.take()
        sent = list(capture.records("v"))
    assert list(records.decode(io.BytesIO(b"".join(map(records.encode, sent))).read)) == sent


class Mapping:
    """Writers that report the inodes in `mapped`, or None if they cannot tell."""

    mapped = None

    def are_running(self):
        return True

    def paused(self, check_time):
        return contextlib.nullcontext(self.mapped)


def listed(top):
    with contextlib.closing(Tree(top)) as tree:
        return [*tree.walk()][-1]


@pytest.mark.parametrize("is_first", [True, False])
@pytest.mark.parametrize("is_known", [True, False])
def test_the_times_of_a_file_that_may_be_mapped_prove_nothing(volume, tmp_path, is_first, is_known):
    def is_old():
        return is_settled(listed(volume), time.clock_gettime_ns(time.CLOCK_REALTIME))

    (path := volume / "file").write_bytes(b"a")
    mapped, reporter = {path.stat().st_ino} if is_known else None, Mapping()
    with (
        path.open("r+b") as file,
        mmap.mmap(file.fileno(), 0) as memory,
        capturing(volume, reporter) as capture,
    ):
        memory[:] = b"b"  # Only the first write to a page changes the file's times.
        eventually(is_old, 30, lambda: "the file has aged")
        reporter.mapped = mapped if is_first else set()
        capture.take()
        memory[:] = b"c"
        reporter.mapped = set() if is_first else mapped
        capture.take()
        assert (restored(capture, tmp_path / "copy") / "file").read_bytes() == b"c"


@pytest.mark.parametrize(
    ("changed", "age", "expected"),
    [(7.5, 0.01, False), (7.5, 0.03, True), (7, 1.5, False), (7, 2.5, True)],
)
def test_a_time_counts_only_once_the_file_system_s_clock_has_moved_on(changed, age, expected):
    found = SimpleNamespace(changed=int(changed * 1e9))
    assert is_settled(found, found.changed + int(age * 1e9)) == expected
