"""Notifies of writes in a directory, without polling (inotify(7)).

Where the kernel has no watch left, it polls instead.
"""

import asyncio
import ctypes
import os
from collections.abc import Callable
from pathlib import Path

IN_MODIFY = 0x2
IN_MOVE = 0xC0
IN_CREATE = 0x100
IN_DELETE = 0x200
IN_NONBLOCK = 0o4000
IN_CLOEXEC = 0o2000000

POLL = 0.2
"""Seconds between two polls where inotify is not available."""
BUFFER = 64 * 1024

_libc = ctypes.CDLL(None, use_errno=True)


class FileWatch:
    """Calls `changed` whenever a file in `directory` is written, made, moved or removed."""

    def __init__(self, directory: Path, changed: Callable[[], None], poll: float = POLL) -> None:
        self._changed = changed
        self._interval = poll
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.TimerHandle | None = None
        self._descriptor = _watch(directory)
        if self._descriptor >= 0:
            self._loop.add_reader(self._descriptor, self._readable)
        else:
            self._poll()

    def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        if self._descriptor >= 0:
            self._loop.remove_reader(self._descriptor)
            os.close(self._descriptor)
            self._descriptor = -1

    def _readable(self) -> None:
        # What happened is of no interest, only that something did.
        os.read(self._descriptor, BUFFER)
        self._changed()

    def _poll(self) -> None:
        self._changed()
        self._timer = self._loop.call_later(self._interval, self._poll)


def _watch(directory: Path) -> int:
    """Return an inotify descriptor for the directory, or -1 if none is available."""
    try:
        descriptor: int = _libc.inotify_init1(IN_NONBLOCK | IN_CLOEXEC)
    except AttributeError:
        return -1
    if descriptor < 0:
        return -1
    mask = IN_MODIFY | IN_MOVE | IN_CREATE | IN_DELETE
    if _libc.inotify_add_watch(descriptor, os.fsencode(directory), mask) < 0:
        os.close(descriptor)
        return -1
    return descriptor
