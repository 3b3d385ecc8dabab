"""The runtime's ends of a process's standard streams: pipes, or a pseudo-terminal."""

import asyncio
import contextlib
import errno
import fcntl
import os
import stat
import struct
import termios
from collections.abc import Callable
from dataclasses import dataclass

PIECE = 32 << 10
"""The most bytes in one read."""
PTMX = os.makedev(5, 2)
TIOCSPTLCK, TIOCGPTPEER = 0x40045431, 0x5441


@dataclass(frozen=True, slots=True)
class Wanted:
    """The streams that a client requests, as in CRI's ExecRequest."""

    stdin: bool
    stdout: bool
    stderr: bool
    terminal: bool = False
    container: int = 0
    """The PID of the container in whose /dev/pts the terminal is created."""


class Descriptor:
    """Asynchronous I/O on a file descriptor, which poll(2) must support."""

    def __init__(self, fd: int) -> None:
        os.set_blocking(fd, False)
        self._fd = fd
        self._waiting: set[asyncio.Future[None]] = set()
        self._draining = False

    async def read(self) -> bytes:
        """Read available data, waiting for some if necessary. Returns empty bytes at the end."""
        while self._fd >= 0:
            try:
                return os.read(self._fd, PIECE)
            except BlockingIOError:
                if self._draining:
                    return b""
            except OSError as error:
                if error.errno != errno.EIO:  # A terminal whose other end is closed.
                    raise
                return b""
            loop = asyncio.get_running_loop()
            await self._wait(loop.add_reader, loop.remove_reader)
        return b""

    async def write(self, data: bytes) -> None:
        """Write all of `data`. Raises BrokenPipeError if there is no reader."""
        view = memoryview(data)
        while view:
            if self._fd < 0:
                raise BrokenPipeError(errno.EPIPE, "closed")
            try:
                view = view[os.write(self._fd, view) :]
            except BlockingIOError:
                loop = asyncio.get_running_loop()
                await self._wait(loop.add_writer, loop.remove_writer)

    def drain(self) -> None:
        """Mark the writer as finished, so that `read` returns the remaining data and then the
        end.
        """
        self._draining = True
        self._wake()

    def close(self) -> None:
        fd, self._fd = self._fd, -1
        if fd >= 0:
            self._wake()
            loop = asyncio.get_running_loop()
            loop.remove_reader(fd)
            loop.remove_writer(fd)
            os.close(fd)

    async def _wait(
        self,
        watch: Callable[[int, Callable[[], object]], object],
        unwatch: Callable[[int], object],
    ) -> None:
        ready: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiting.add(ready)
        fd = self._fd
        watch(fd, self._wake)
        try:
            await ready
        finally:
            self._waiting.discard(ready)
            if self._fd >= 0:
                unwatch(fd)

    def _wake(self) -> None:
        for ready in self._waiting:
            if not ready.done():
                ready.set_result(None)


class ProcessStreams:
    """The runtime's ends of one process's standard streams; `close` releases them all."""

    def __init__(self, wanted: Wanted) -> None:
        """Open the pipes or the terminal. Raises OSError if no descriptors are left."""
        self._opened: list[int] = []
        """The process's ends of the streams, until they are handed over."""
        self.stdout: Descriptor | None = None
        """The process's standard output, or all its output with a terminal; None if not
        requested.
        """
        self.stderr: Descriptor | None = None
        self._stdin: Descriptor | None = None
        self._terminal = -1
        self.has_input = False
        """Whether the client has sent anything to standard input."""
        try:
            if wanted.terminal:
                self._open_terminal(wanted.container)
            else:
                self._open_pipes(wanted)
        except BaseException:
            self.close()
            raise

    def hand_over(self) -> tuple[int, int, int]:
        """The process's standard input, output and error: now the caller's to close."""
        (stdin, stdout, stderr), self._opened = self._opened, []
        return stdin, stdout, stderr

    async def type(self, data: bytes) -> None:
        """Write to standard input; empty data closes it. Without a reader the data is dropped."""
        if self._stdin is None:
            return
        self.has_input = self.has_input or bool(data)
        try:
            await self._stdin.write(data)
        except OSError:  # A pipe fails with EPIPE, and a terminal with EIO.
            self._stdin.close()
        if not data and self._terminal < 0:
            self._stdin.close()

    async def resize(self, width: int, height: int) -> None:
        """Resize the terminal, in characters. Without a terminal this does nothing."""
        if self._terminal >= 0:
            size = struct.pack("HHHH", height, width, 0, 0)
            fcntl.ioctl(self._terminal, termios.TIOCSWINSZ, size)

    def drain(self) -> None:
        """Note that the process has ended, so its outputs end once the remaining data is read."""
        for output in (self.stdout, self.stderr):
            if output is not None:
                output.drain()

    def close(self) -> None:
        for fd in self._opened:
            os.close(fd)
        for one in (self._stdin, self.stdout, self.stderr):
            if one is not None:
                one.close()
        self._opened, self._terminal = [], -1

    def _open_terminal(self, container: int) -> None:
        try:
            ours, theirs = _open_pty_in(container)
        except OSError:
            ours, theirs = os.openpty()
        self._opened += (theirs, os.dup(theirs), os.dup(theirs))
        self._terminal = ours
        self.stdout = Descriptor(ours)
        self._stdin = Descriptor(os.dup(ours))

    def _open_pipes(self, wanted: Wanted) -> None:
        if wanted.stdin:
            theirs, ours = os.pipe2(os.O_CLOEXEC)
            self._stdin = Descriptor(ours)
        else:
            theirs = os.open(os.devnull, os.O_RDONLY | os.O_CLOEXEC)
        self._opened.append(theirs)
        self.stdout = self._open_output(wanted.stdout)
        self.stderr = self._open_output(wanted.stderr)

    def _open_output(self, is_wanted: bool) -> Descriptor | None:
        if not is_wanted:
            self._opened.append(os.open(os.devnull, os.O_WRONLY | os.O_CLOEXEC))
            return None
        ours, theirs = os.pipe2(os.O_CLOEXEC)
        self._opened.append(theirs)
        return Descriptor(ours)


def _open_pty_in(container: int) -> tuple[int, int]:
    """Like `os.openpty`, in a container. It controls the path, so the device is verified first."""
    flags = os.O_RDWR | os.O_NOCTTY | os.O_CLOEXEC
    with contextlib.ExitStack() as stack:
        found = os.open(f"/proc/{container}/root/dev/pts/ptmx", os.O_PATH | os.O_NOFOLLOW)
        stack.callback(os.close, found)
        status = os.fstat(found)
        if not stat.S_ISCHR(status.st_mode) or status.st_rdev != PTMX:
            raise OSError(errno.ENOTTY, "not a terminal multiplexer")
        master = os.open(f"/proc/self/fd/{found}", flags)
        try:
            fcntl.ioctl(master, TIOCSPTLCK, bytes(4))
            return master, fcntl.ioctl(master, TIOCGPTPEER, flags)
        except OSError:
            os.close(master)
            raise
