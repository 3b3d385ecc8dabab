"""The journal of a volume's changed files, which is kept with inotify(7).

A call that changes a file has queued its event by the time that it returns. Writes through a shared
mapping or Linux's AIO raise no event, so `open_files` looks for those.
"""

import contextlib
import ctypes
import os
import select
import struct
import threading
from pathlib import Path
from typing import Final

MODIFIED, ATTRIBUTES, CLOSED = 0x2, 0x4, 0x8
ADDED, REMOVED = 0x80 | 0x100, 0x40 | 0x200
"""A name was created or moved here; a name was deleted or moved away."""
LIST: Final = 1 << 16
"""Not a bit of the kernel's: all below this directory must be listed."""
NAMES_MAX: Final = 200_000
"""A journal with more names is replaced by a listing, which bounds its memory."""
_OVERFLOW, _IGNORED, _DIRECTORY = 0x4000, 0x8000, 0x40000000
_MASK: Final = MODIFIED | ATTRIBUTES | CLOSED | ADDED | REMOVED
_HEAD: Final = struct.Struct("iI4xI")
_REST_SECONDS: Final = 0.03
"""The time between two reads of the kernel's queue, in which it merges repeated events."""
_libc: Final = ctypes.CDLL(None)


class Watches:
    """The inotify instance that all journals of a process share, since a user has only 128.

    A thread keeps the kernel's short queue empty. Call `close` after use.
    """

    def __init__(self, most: int | None = None) -> None:
        """`most` limits the watches. By default, two thirds of the user's are left to pods."""
        self.lock = threading.Lock()
        self._watched: dict[int, tuple[Journal, bytes]] = {}
        self._closed = threading.Event()
        self._most, self._descriptor = 0, -1
        with contextlib.suppress(OSError):  # Without inotify, every round is a listing.
            allowed = int(Path("/proc/sys/fs/inotify/max_user_watches").read_text())
            if most != 0:
                self._descriptor = _libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
        if self._descriptor >= 0:
            self._most = allowed // 3 if most is None else most
            threading.Thread(target=self._keep_reading, name="journal", daemon=True).start()

    def close(self) -> None:
        self._closed.set()

    def add(self, journal: Journal, path: bytes, directory: int) -> bool:
        """Watch an open directory, and return whether that was possible. This needs `lock`."""
        self.remove(journal, path)
        if len(self._watched) >= self._most:
            return False
        place = b"/proc/self/fd/%d" % directory
        if (watch := _libc.inotify_add_watch(self._descriptor, place, _MASK)) < 0:
            return False
        self._forget(watch)  # A directory that was moved keeps its watch.
        self._watched[watch], journal.watches[path] = (journal, path), watch
        return True

    def remove(self, journal: Journal, path: bytes) -> None:
        """Stop watching a directory. This needs `lock`."""
        if (watch := journal.watches.get(path)) is not None:
            self.read()
            self._forget(watch)
            _libc.inotify_rm_watch(self._descriptor, watch)

    def read(self) -> None:
        """Move the queued events into their journals. This needs `lock`."""
        with contextlib.suppress(BlockingIOError):
            while self._watched:
                events, end = os.read(self._descriptor, 1 << 16), 0
                while end < len(events):
                    watch, mask, length = _HEAD.unpack_from(events, end)
                    end += _HEAD.size + length
                    self._record(watch, mask, events[end - length : end].rstrip(b"\0"))
                if len(events) < 1 << 15:  # A busy writer must not keep us here.
                    return

    def _record(self, watch: int, mask: int, name: bytes) -> None:
        if mask & _OVERFLOW:
            for journal, _ in self._watched.values():
                journal.events[b""] = LIST
        elif mask & _IGNORED:
            self._forget(watch)
        elif watch in self._watched:
            journal, folder = self._watched[watch]
            path = folder + b"/" + name if folder and name else folder or name
            events = journal.events
            earlier = events.get(path, 0)
            if mask & (ADDED | REMOVED):
                events[folder] = events.get(folder, 0) | ATTRIBUTES
                earlier &= ~(MODIFIED | CLOSED)  # These were about another file.
                mask |= LIST if mask & _DIRECTORY else 0
            events[path] = earlier | mask
            if len(events) > NAMES_MAX:
                journal.events = {b"": LIST}

    def _forget(self, watch: int) -> None:
        if watch in self._watched:
            journal, path = self._watched.pop(watch)
            del journal.watches[path]

    def _keep_reading(self) -> None:
        waiting = select.poll()
        waiting.register(self._descriptor, select.POLLIN)
        while not self._closed.wait(_REST_SECONDS):
            if waiting.poll(1000):
                with self.lock:
                    self.read()
        with self.lock:
            self._most = 0
            for watch in list(self._watched):
                self._forget(watch)
            os.close(self._descriptor)


class Journal:
    """The names in one volume that have changed. Call `close` after use."""

    def __init__(self, shared: Watches) -> None:
        self._shared = shared
        self.events: dict[bytes, int] = {}
        self.watches: dict[bytes, int] = {}
        self.unwatched: set[bytes] = set()
        """The directories about which the journal knows nothing."""

    def close(self) -> None:
        for path in [*self.watches.copy(), *self.unwatched]:
            self.unwatch(path)

    def watch(self, path: bytes, directory: int) -> None:
        """Record changes in an open directory from now on. It must be listed after this call."""
        with self._shared.lock:
            is_watched = self._shared.add(self, path, directory)
        (self.unwatched.discard if is_watched else self.unwatched.add)(path)

    def unwatch(self, path: bytes) -> None:
        self.unwatched.discard(path)
        with self._shared.lock:
            self._shared.remove(self, path)

    def take(self) -> dict[bytes, int]:
        """Return the kinds of events of each path, up to now, and forget them."""
        with self._shared.lock:
            self._shared.read()
            events, self.events = self.events, {}
        return events
