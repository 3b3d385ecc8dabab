"""Writes to a pipe or terminal without ever blocking the shim.

While too much data is buffered, the pumps that produce it are paused.
"""

import asyncio
import os

from podling.node.runtime.shim.stdio.output import Pump

HELD_MAX = 256 << 10
"""The bytes that an outlet may buffer before its feeders are paused."""


class Outlet:
    """An `output.Sink` that owns the writing end of a pipe or terminal."""

    def __init__(self, fd: int) -> None:
        os.set_blocking(fd, False)
        self._fd = fd
        self._waiting = bytearray()
        self._held: list[Pump] = []
        self._ending = False
        self.feeders: list[Pump] = []
        """The pumps that write to this outlet."""
        self.closed = asyncio.Event()

    def write(self, data: bytes) -> None:
        if not self.closed.is_set():
            self._waiting += data
            self._flush()

    def end(self) -> None:
        """Close the outlet once all buffered data is written."""
        self._ending = True
        if not self.closed.is_set():
            self._flush()

    def close(self) -> None:
        """Close the outlet at once, dropping buffered data. Idempotent."""
        if not self.closed.is_set():
            self.closed.set()
            self._waiting.clear()
            self._release()
            asyncio.get_running_loop().remove_writer(self._fd)
            os.close(self._fd)

    def _flush(self) -> None:
        loop = asyncio.get_running_loop()
        try:
            while self._waiting:
                del self._waiting[: os.write(self._fd, self._waiting)]
        except BlockingIOError:
            loop.add_writer(self._fd, self._flush)
            if len(self._waiting) > HELD_MAX and not self._held:
                self._held = list(self.feeders)
                for pump in self._held:
                    pump.hold()
            return
        except OSError:
            self.close()  # There is no reader any more.
            return
        loop.remove_writer(self._fd)
        self._release()
        if self._ending:
            self.close()

    def _release(self) -> None:
        held, self._held = self._held, []
        for pump in held:
            pump.release()
