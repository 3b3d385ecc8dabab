import contextlib
import errno
import fcntl
import os
import stat
import threading
import time
from functools import partial
from pathlib import Path

import pytest

from podling.aiokit.system import portable
from podling.controlplane.wal.disk import OsDisk
from tests.contract.disk import DiskContract
from tests.controlplane.wal.open_files import open_files


class TestOsDisk(DiskContract):
    @pytest.fixture
    def disk(self) -> OsDisk:
        return OsDisk()

    @pytest.fixture
    def root(self, tmp_path: Path) -> Path:
        return tmp_path


async def test_jobs_run_in_a_thread_of_that_name_and_are_reported_in_the_callers() -> None:
    descriptors = len(os.listdir("/dev/fd"))
    worker = OsDisk().start_worker("test-disk")
    threads: list[threading.Thread] = []

    def note(_: object = None) -> None:
        threads.append(threading.current_thread())

    worker.submit(note, note)
    worker.close()
    worker.submit(note, note)

    ran, reported = threads
    assert (ran.name, ran.daemon, ran.is_alive()) == ("test-disk", True, False)
    assert reported is threading.current_thread()
    assert len(os.listdir("/dev/fd")) <= descriptors


def test_directories_and_files_are_for_their_owner_only(tmp_path: Path) -> None:
    disk = OsDisk()
    disk.make_directory(tmp_path / "one" / "two")
    disk.open(tmp_path / "one" / "two" / "file").close()

    assert stat.S_IMODE((tmp_path / "one" / "two").stat().st_mode) == 0o700
    assert stat.S_IMODE((tmp_path / "one" / "two" / "file").stat().st_mode) == 0o600


def test_durable_writes_are_reported_with_their_time(tmp_path: Path) -> None:
    reported: list[float] = []
    began = time.perf_counter()
    file = OsDisk(reported.append).open(tmp_path / "file")
    file.write(0, b"no", sync=False)
    file.write(2, b"yes", sync=True)
    file.close()

    assert len(reported) == 1
    assert 0 < reported[0] <= time.perf_counter() - began


@pytest.fixture
def synced(monkeypatch) -> list[tuple[str, int]]:
    """What the kernel is asked to make durable, which otherwise only a power cut would show."""
    calls = []
    write = os.pwrite

    def note(kind, handle):
        calls.append((kind, os.fstat(handle).st_ino))

    def write_two_bytes(handle, data, offset):
        if fcntl.fcntl(handle, fcntl.F_GETFL) & os.O_DSYNC:
            note("write", handle)
        return write(handle, data[:2], offset)

    monkeypatch.setattr(os, "fsync", partial(note, "all"))
    monkeypatch.setattr(os, "fdatasync", partial(note, "data"))
    monkeypatch.setattr(os, "pwrite", write_two_bytes)
    return calls


@pytest.mark.parametrize("linux", [True, False])
def test_short_writes_are_continued_and_only_what_must_be_durable_is_synced(
    tmp_path, synced, monkeypatch, linux
):
    monkeypatch.setattr(portable, "IS_LINUX", linux)
    path = tmp_path / "file"
    with contextlib.closing(OsDisk().open(path)) as file:
        file.write(0, b"ab", sync=False)
        file.write(2, b"cdefg", sync=True)
        file.sync()
        file.truncate(6)
    write = ["write"] * 3 if linux else ["data"]
    assert synced == [(kind, path.stat().st_ino) for kind in (*write, "data", "all")]
    assert path.read_bytes() == b"abcdef"
    assert open_files(tmp_path) == []


def test_the_directory_of_each_new_name_is_synced(tmp_path, synced):
    one = tmp_path / "one"
    OsDisk().make_directory(one / "two")
    OsDisk().rename(one / "two", one / "three")
    assert synced == [("all", each.stat().st_ino) for each in (one, tmp_path, one)]


@pytest.mark.parametrize(("code", "fails"), [(errno.EINVAL, False), (errno.EIO, True)])
def test_a_file_system_need_not_support_syncing_directories(tmp_path, monkeypatch, code, fails):
    def fail(handle):
        raise OSError(code, "failed")

    monkeypatch.setattr(os, "fsync", fail)
    with pytest.raises(OSError, match="failed") if fails else contextlib.nullcontext():
        OsDisk().sync_directory(tmp_path)
    assert open_files(tmp_path) == []


def test_an_injected_fault_stops_the_write_and_names_the_file_as_it_is_called_now(tmp_path):
    def fail(durable):
        raise OSError(errno.EIO, "injected")

    with contextlib.closing(OsDisk(before_write=fail).open(tmp_path / "old")) as file:
        new = (tmp_path / "old").rename(tmp_path / "new")
        with pytest.raises(OSError, match=r"injected: .*/new'"):
            file.write(0, b"a", sync=False)
    assert new.read_bytes() == b""
    with pytest.raises(NotADirectoryError):
        OsDisk().sync_directory(new)


def test_a_refused_lock_leaves_no_descriptor(tmp_path):
    lock = OsDisk().lock(tmp_path / "lock")
    with pytest.raises(BlockingIOError):
        OsDisk().lock(tmp_path / "lock")
    lock.release()
    assert open_files(tmp_path) == []


@pytest.mark.parametrize("sync", [True, False])
def test_an_injected_fault_meets_a_write_once_even_if_its_sync_is_a_second_call(tmp_path, sync):
    met = []
    with contextlib.closing(OsDisk(before_write=met.append).open(tmp_path / "file")) as file:
        file.write(0, b"data", sync=sync)
    assert met == [sync]
