"""The disk interface of the log, and its real implementation; the only file here that uses `os`.

A simulation supplies its own `Disk`, which loses unsynced data, tears writes and fails. Every
method may raise OSError.
"""

import asyncio
import errno
import fcntl
import os
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Protocol

from podling.aiokit.system import portable

#: Called when a job ends, with None or its exception.
OnDone = Callable[[BaseException | None], None]
#: Called in the writing thread with the seconds that a durable write took.
OnSynced = Callable[[float], None]
#: Called in the writing thread before each write, with whether it is durable. It injects faults by
#: blocking, or by raising OSError.
BeforeWrite = Callable[[bool], None]


class File(Protocol):
    """An open file for writing at given offsets."""

    def write(self, offset: int, data: bytes, *, sync: bool) -> None:
        """Write `data`; with `sync` return only when these bytes survive a crash.

        What was written earlier without `sync` may still be lost.
        """

    def truncate(self, size: int) -> None:
        """Truncate the file to `size` bytes, durably."""

    def sync(self) -> None:
        """Make everything written survive a crash."""

    def close(self) -> None: ...


class Lock(Protocol):
    """An exclusive file lock, held until it is released or the process ends."""

    def release(self) -> None: ...


class Worker(Protocol):
    """Runs disk jobs one at a time, in the order given, outside the event loop."""

    def submit(self, job: Callable[[], None], done: OnDone) -> None:
        """Run `job`; then `done` is called on the event loop, and never within this call."""

    def close(self) -> None:
        """Finish the submitted jobs and stop. Calling it again has no effect."""


class Disk(Protocol):
    """The file system operations that a data directory needs."""

    def make_directory(self, path: Path) -> None:
        """Create `path` and its parents durably, for the owner only; no error if it exists."""

    def list_files(self, path: Path) -> list[str]:
        """Names in the directory, sorted."""

    def exists(self, path: Path) -> bool: ...

    def read(self, path: Path) -> bytes:
        """The whole file."""

    def size(self, path: Path) -> int:
        """Return the size of a file in bytes."""

    def read_chunks(self, path: Path, size: int, start: int = 0) -> Iterator[bytes]:
        """The file from byte `start` on, in pieces of at most `size` bytes."""

    def forget_cached(self, path: Path, size: int) -> None:
        """Drop a file's first `size` bytes from the cache, so that the next read tests the disk."""

    def open(self, path: Path) -> File:
        """Open for writing, created with mode 0600 if missing; content is kept."""

    def rename(self, source: Path, target: Path) -> None:
        """Replace `target` by `source` atomically and durably."""

    def remove(self, path: Path) -> None: ...

    def sync_directory(self, path: Path) -> None:
        """Make the creation and removal of files in it survive a crash."""

    def lock(self, path: Path) -> Lock:
        """Lock the file exclusively; raises BlockingIOError if another process has it."""

    def start_worker(self, name: str) -> Worker:
        """Start a worker that runs jobs on this disk for the running event loop."""


class OsFile:
    """A real file, whose errors include its path."""

    def __init__(
        self, path: Path, on_synced: OnSynced | None = None, before: BeforeWrite | None = None
    ) -> None:
        self._path = path
        self._before = before
        self._handle = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        self._on_synced = on_synced
        self._synced = self._handle
        """The descriptor for durable writes. On Linux, each write to it also syncs."""
        if portable.IS_LINUX:
            try:
                self._synced = os.open(path, os.O_WRONLY | os.O_DSYNC | os.O_CLOEXEC)
            except OSError:
                os.close(self._handle)
                raise

    def write(self, offset: int, data: bytes, *, sync: bool) -> None:
        # One system call that writes and syncs releases the GIL once instead of twice. A busy event
        # loop may take milliseconds to give it back.
        handle = self._synced if sync else self._handle
        began = time.perf_counter()
        view = memoryview(data)
        try:
            if self._before is not None:
                self._before(sync)
            while view:
                written = os.pwrite(handle, view, offset)
                view, offset = view[written:], offset + written
            if sync and handle == self._handle:
                portable.sync(handle, metadata=False)
        except OSError as error:
            raise self._named(error) from error
        if sync and self._on_synced is not None:
            self._on_synced(time.perf_counter() - began)

    def truncate(self, size: int) -> None:
        try:
            os.ftruncate(self._handle, size)
            portable.sync(self._handle)
        except OSError as error:
            raise self._named(error) from error

    def sync(self) -> None:
        try:
            if self._before is not None:
                self._before(True)
            portable.sync(self._handle, metadata=False)
        except OSError as error:
            raise self._named(error) from error

    def close(self) -> None:
        try:
            os.close(self._handle)
        finally:
            if self._synced != self._handle:
                os.close(self._synced)

    def _named(self, error: OSError) -> OSError:
        name = str(self._path)
        if portable.HAS_PROC:  # It may have been renamed since it was opened.
            name = os.readlink(f"/proc/self/fd/{self._handle}")
        return OSError(error.errno, error.strerror, name)


class OsLock:
    """An flock(2) on a file."""

    def __init__(self, path: Path) -> None:
        self._handle = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            fcntl.flock(self._handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            os.close(self._handle)
            raise

    def release(self) -> None:
        os.close(self._handle)


class ThreadWorker:
    """Runs jobs in a thread of its own, which ends with `close` or with the process.

    The thread and the event loop wake each other through pipes, with one byte for each job, because
    `os.write` releases the GIL. A queue or `call_soon_threadsafe` keeps it, so the woken side would
    go back to sleep until it is free.
    """

    def __init__(self, name: str) -> None:
        self._loop = asyncio.get_running_loop()
        self._jobs: deque[tuple[Callable[[], None], OnDone]] = deque()
        self._outcomes: deque[tuple[OnDone, BaseException | None]] = deque()
        self._await_job, self._announce_job = os.pipe()
        self._await_outcome, self._announce_outcome = os.pipe()
        self._closed = False
        self._loop.add_reader(self._await_outcome, self._report)
        self._thread = threading.Thread(target=self._run, name=name, daemon=True)
        self._thread.start()

    def submit(self, job: Callable[[], None], done: OnDone) -> None:
        # The numbers of closed descriptors may belong to other files by now.
        if not self._closed:
            self._jobs.append((job, done))
            os.write(self._announce_job, b"j")

    def close(self) -> None:
        if self._closed:
            return
        self._closed = True
        # A forked process may hold the pipe too, so closing it would not wake the thread.
        os.write(self._announce_job, b"x")
        self._thread.join()
        self._loop.remove_reader(self._await_outcome)
        while self._outcomes:
            self._report()
        os.close(self._await_job)
        os.close(self._announce_job)
        os.close(self._await_outcome)
        os.close(self._announce_outcome)

    def _run(self) -> None:
        while os.read(self._await_job, 1) == b"j":
            job, done = self._jobs.popleft()
            try:
                job()
            except BaseException as error:  # noqa: BLE001 - reported to the job's submitter
                self._outcomes.append((done, error))
            else:
                self._outcomes.append((done, None))
            os.write(self._announce_outcome, b"o")

    def _report(self) -> None:
        os.read(self._await_outcome, 1)
        done, error = self._outcomes.popleft()
        done(error)


class OsDisk:
    """The real disk. `on_synced` is called after each synced write, that is, each write to the
    log.
    """

    def __init__(
        self, on_synced: OnSynced | None = None, before_write: BeforeWrite | None = None
    ) -> None:
        self._before_write = before_write
        self._on_synced = on_synced

    def make_directory(self, path: Path) -> None:
        missing = [each for each in (path, *path.parents) if not each.exists()]
        path.mkdir(mode=0o700, parents=True, exist_ok=True)
        for made in missing:
            self.sync_directory(made.parent)

    def list_files(self, path: Path) -> list[str]:
        return sorted(os.listdir(path))

    def exists(self, path: Path) -> bool:
        return path.exists()

    def read(self, path: Path) -> bytes:
        return path.read_bytes()

    def size(self, path: Path) -> int:
        return path.stat().st_size

    def read_chunks(self, path: Path, size: int, start: int = 0) -> Iterator[bytes]:
        with path.open("rb") as file:
            file.seek(start)
            while chunk := file.read(size):
                yield chunk

    def forget_cached(self, path: Path, size: int) -> None:
        if sys.platform == "linux" and portable.IS_LINUX:  # The first is for the type checker.
            with path.open("rb") as file:
                os.posix_fadvise(file.fileno(), 0, size, os.POSIX_FADV_DONTNEED)

    def open(self, path: Path) -> File:
        return OsFile(path, self._on_synced, self._before_write)

    def rename(self, source: Path, target: Path) -> None:
        os.replace(source, target)
        self.sync_directory(target.parent)

    def remove(self, path: Path) -> None:
        path.unlink()

    def sync_directory(self, path: Path) -> None:
        handle = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            portable.sync(handle)
        except OSError as error:
            # Some file systems have no way to sync a directory, and need none.
            if error.errno != errno.EINVAL:
                raise
        finally:
            os.close(handle)

    def lock(self, path: Path) -> Lock:
        return OsLock(path)

    def start_worker(self, name: str) -> Worker:
        return ThreadWorker(name)
