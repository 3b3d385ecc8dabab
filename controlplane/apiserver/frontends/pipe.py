"""An in-memory pipe for streamed responses, used by frontends that have no socket."""

import asyncio
from collections import deque
from collections.abc import AsyncIterator

from podling.controlplane.apiserver.request.messages import Stream

HIGH_WATER = 256 << 10
"""The number of unread bytes at which the writer of a long response has to wait."""


class Pipe:
    """A `messages.Sink` that one task writes and another reads, in the same event loop."""

    def __init__(self) -> None:
        self.buffered = 0
        self.broken = False
        """The writer aborted the pipe, so the response that was read is incomplete."""
        self._pieces: deque[bytes] = deque()
        self._ended = False
        self._changed = asyncio.Event()
        self._taken = asyncio.Event()

    def write(self, data: bytes) -> None:
        if data and not self._ended:
            self._pieces.append(data)
            self.buffered += len(data)
            self._changed.set()

    async def drain(self) -> None:
        while self.buffered > HIGH_WATER and not self._ended:
            self._taken.clear()
            await self._taken.wait()

    def abort(self) -> None:
        self.broken = True
        self._pieces.clear()
        self.end()

    def end(self) -> None:
        """Close the pipe, because the writer has finished or the reader is gone."""
        self._ended = True
        self._changed.set()
        self._taken.set()

    async def fill(self, stream: Stream) -> None:
        """Let `stream` write the whole response. If it fails, the pipe is marked as broken."""
        try:
            await stream(self)
        except BaseException:
            self.abort()
            raise
        self.end()

    async def pieces(self) -> AsyncIterator[bytes]:
        """Yield the written data, one piece for each write. It counts until the next is due."""
        while await self._wait():
            size = len(self._pieces[0])
            yield self._pieces.popleft()
            self.buffered -= size
            self._taken.set()

    async def chunks(self) -> AsyncIterator[bytes]:
        """Yield the written data, each time joining all pieces that are buffered."""
        while await self._wait():
            chunk = b"".join(self._pieces)
            self._pieces.clear()
            self.buffered = 0
            self._taken.set()
            yield chunk

    async def _wait(self) -> bool:
        """Wait until there is data to read. Returns False at the end of the stream."""
        while not self._pieces and not self._ended:
            self._changed.clear()
            await self._changed.wait()
        return bool(self._pieces)
