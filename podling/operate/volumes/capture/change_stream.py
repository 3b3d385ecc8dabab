"""Encodes a capture's changes, and buffers them while pods are paused.

So a slow network never makes a pause longer.
"""

import contextlib
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import IO, Final

from podling.aiokit.files import room
from podling.aiokit.timing.clock import system_stopwatch
from podling.operate.volumes import records
from podling.operate.volumes.changes import Change

BATCH: Final = 1 << 18
IN_MEMORY: Final = 16 << 20
"""The bytes of changes that are buffered in memory during a pause. More go to a temporary file."""


class _TooLong(Exception):
    """The pause has reached its limit."""


class ChangeStream:
    """Sends changes in their order. Its methods raise OSError."""

    def __init__(self, send: Callable[[bytes], None], spool: Path) -> None:
        """`spool` is the directory in which a large buffer gets its temporary file."""
        self._send, self._spool_folder = send, spool
        self._waiting = bytearray()
        self._spool: IO[bytes] | None = None
        self._is_held = False
        self.check: Callable[[], None] = lambda: None
        """Raises if the work that writes here must end."""

    @contextlib.contextmanager
    def held(self, limit: float) -> Iterator[Callable[[], None]]:
        """Send nothing during the block, and yield a function that ends the block when `limit`
        seconds have passed since its first call. `check` does the same meanwhile.
        """
        earlier, deadline = self.check, 0.0

        def check_time() -> None:
            nonlocal deadline
            deadline = deadline or system_stopwatch() + limit
            if system_stopwatch() > deadline:
                raise _TooLong

        self.flush()
        self._is_held, self.check = True, check_time
        try:
            with contextlib.suppress(_TooLong):
                yield check_time
            if self._spool is not None:
                self._spool.seek(0)
                while batch := self._spool.read(BATCH):
                    self._send(batch)
        finally:
            if self._spool is not None:
                self._spool.close()
            self._is_held, self.check, self._spool = False, earlier, None

    def write(self, change: Change) -> None:
        self._waiting += records.encode(change)
        if not self._is_held:
            if len(self._waiting) >= BATCH:
                self.flush()
        elif len(self._waiting) >= IN_MEMORY:
            # A volume must be able to leave a disk that is nearly full, so this takes some reserve.
            room.check(self._spool_folder, IN_MEMORY - room.FREE_BYTES * 3 // 4)
            if self._spool is None:
                self._spool = tempfile.TemporaryFile(dir=self._spool_folder)  # noqa: SIM115
            self._spool.write(self._waiting)
            self._waiting.clear()

    def flush(self) -> None:
        waiting, self._waiting = memoryview(self._waiting), bytearray()
        for start in range(0, len(waiting), 2 * BATCH):
            self._send(bytes(waiting[start : start + 2 * BATCH]))
