"""Sinks of streamed responses: each connection gets what came within a moment in one write.

A write to a connection is a TLS record and a system call, some 10 us, and an event that two hundred
clients watch takes two hundred of them. So what is written waits until the callbacks that are ready
have run, and after a round of writes until the loop has had as much time for everything else. A
single event is sent immediately; of many, those that came meanwhile are sent together.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable

SLICE = 0.005
"""Seconds of writing after which the loop runs other callbacks."""


class WriteCoalescer:
    """Has sinks flush what they hold; one for all connections of a server."""

    def __init__(self) -> None:
        self._waiting: deque[StreamSink] = deque()
        self._scheduled = False
        self._worked = 0.0
        """Seconds of writing since the last rest."""
        self._rests_until = 0.0

    def add(self, sink: "StreamSink") -> None:
        """Have a sink flushed soon."""
        self._waiting.append(sink)
        if not self._scheduled:
            self._scheduled = True
            loop = asyncio.get_running_loop()
            if loop.time() < self._rests_until:
                loop.call_at(self._rests_until, self._flush)
            else:
                loop.call_soon(self._flush)

    def _flush(self) -> None:
        loop = asyncio.get_running_loop()
        began = now = loop.time()
        while self._waiting and now - began < SLICE:
            self._waiting.popleft().flush()
            now = loop.time()
        self._worked += now - began
        if self._waiting:
            loop.call_soon(self._flush)
            return
        self._rests_until, self._worked = now + self._worked, 0.0
        self._scheduled = False


class StreamSink:
    """Implements messages.Sink on a connection."""

    def __init__(
        self,
        transport: asyncio.Transport,
        drain: Callable[[], Awaitable[None]],
        coalescer: WriteCoalescer,
        *,
        chunked: bool,
    ) -> None:
        """`drain` waits until the transport may be given more; `chunked`: as HTTP/1.1 frames it."""
        self._transport = transport
        self._drain = drain
        self._coalescer = coalescer
        self._chunked = chunked
        self._held: list[bytes] = []
        self._held_bytes = 0
        self.aborted = False

    @property
    def buffered(self) -> int:
        return self._held_bytes + self._transport.get_write_buffer_size()

    def write(self, data: bytes) -> None:
        if not data:
            return
        if not self._held:
            self._coalescer.add(self)
        self._held.append(data)
        self._held_bytes += len(data)

    def flush(self) -> None:
        """Give the connection what is held, as one chunk."""
        held, size = self._held, self._held_bytes
        if not held:
            return
        self._held, self._held_bytes = [], 0
        if self._transport.is_closing():
            return
        if self._chunked:
            held = [b"%x\r\n" % size, *held, b"\r\n"]
        self._transport.write(b"".join(held))

    async def drain(self) -> None:
        self.flush()
        await self._drain()

    def abort(self) -> None:
        self.aborted = True
        self._transport.abort()
