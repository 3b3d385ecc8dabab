"""Writing to a pipe or a terminal without ever blocking the shim.

While much waits to be written, the pumps that it comes from are held.
"""

import asyncio
import os

from podling.node.runtime.shim.stdio.output import Pump

HELD_MAX = 256 << 10
"""Bytes that may wait in an outlet before its feeders are held."""


class Outlet:
    """The writing end of a pipe or a terminal, which it owns. Implements output.Sink."""

    def __init__(self, fd: int) -> None:
        os.set_blocking(fd, False)
        self._fd = fd
        self._waiting = bytearray()
        self._held: list[Pump] = []
        self._ending = False
        self.feeders: list[Pump] = []
        """What writes here."""
        self.closed = asyncio.Event()

    def write(self, data: bytes) -> None:
        if not self.closed.is_set():
            self._waiting += data
            self._flush()

    def end(self) -> None:
        """Close it when everything is written."""
        self._ending = True
        if not self.closed.is_set():
            self._flush()

    def close(self) -> None:
        """Immediate and idempotent."""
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
