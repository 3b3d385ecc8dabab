"""Copies bytes between two connections, one of which may be a tunnel."""

import asyncio
import struct
from typing import cast

from podling.aiokit.relay.tcp import reset

BUFFER_BYTES = 64 << 10
_LENGTH = struct.Struct("!I")


class End(asyncio.Protocol):
    """One of two joined connections. Either may be made first."""

    peer: "End"
    transport: asyncio.Transport | None = None
    _ended = _gone = False

    def __init__(self) -> None:
        self._early: list[bytes] = []
        self._lost = asyncio.Event()

    def join(self, peer: "End") -> None:
        self.peer, peer.peer = peer, self

    async def wait_closed(self) -> None:
        """Wait until both connections have ended."""
        await self._lost.wait()
        await self.peer._lost.wait()

    def reset(self) -> None:
        """Break off, so that the other side cannot take what it has received for complete."""
        self._gone = True
        if self.transport is not None and not self._lost.is_set():
            reset(self.transport)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)
        self.transport.set_write_buffer_limits(BUFFER_BYTES)
        if self._gone:
            self.reset()
            return
        early, self._early = self._early, []
        self.peer._read(True)
        for data in early:
            self._pass_on(data)

    def data_received(self, data: bytes) -> None:
        self.peer._pass_on(data)

    def eof_received(self) -> bool:
        self._ended = True
        self.peer._pass_on(b"")
        return self.transport is not None and self.transport.can_write_eof()

    def pause_writing(self) -> None:
        self.peer._read(False)

    def resume_writing(self) -> None:
        self.peer._read(True)

    def connection_lost(self, exc: Exception | None) -> None:
        self._lost.set()
        peer = self.peer
        if exc is not None or self._gone or not (self._ended or peer._ended):
            peer.reset()
        elif peer.transport is not None:
            peer.transport.close()
        else:
            peer.reset()

    def _read(self, wanted: bool) -> None:
        if self.transport is None or self.transport.is_closing() or self._ended:
            return
        if wanted:
            self.transport.resume_reading()
        else:
            self.transport.pause_reading()

    def _pass_on(self, data: bytes) -> None:
        """Send what the peer has received. No bytes stand for the end."""
        if self.transport is None:
            self._early.append(data)
            self.peer._read(False)
        elif not self.transport.is_closing():
            self._write(self.transport, data)
            if not data and self._ended:
                self.transport.close()

    def _write(self, transport: asyncio.Transport, data: bytes) -> None:
        if data:
            transport.write(data)
        elif transport.can_write_eof():
            try:
                transport.write_eof()
            except OSError:
                self.reset()
        else:
            transport.close()


class FramedEnd(End):
    """A tunnel whose two directions end separately, which asyncio's TLS cannot do by itself.

    Each piece follows its length, and the length 0 is the end.
    """

    _header = b""
    _left = 0

    def data_received(self, data: bytes) -> None:
        data, self._header, at = self._header + data, b"", 0
        while at < len(data) and not self._ended:
            if self._left:
                piece = data[at : at + self._left]
                self._left, at = self._left - len(piece), at + len(piece)
                self.peer._pass_on(piece)
            elif len(data) - at < _LENGTH.size:
                self._header = data[at:]
                return
            else:
                (self._left,), at = _LENGTH.unpack_from(data, at), at + _LENGTH.size
                if not self._left:
                    super().eof_received()

    def eof_received(self) -> bool:
        self._gone = not (self._ended and self.peer._ended)
        return False

    def _write(self, transport: asyncio.Transport, data: bytes) -> None:
        transport.write(_LENGTH.pack(len(data)) + data)
