"""One TCP connection of a pod, as a stream of a link.

Each direction has a window, as in HTTP/2 and SSH, so a pod that does not read stops only its own
connection. An end of file is passed on and leaves the other direction open. A reset is passed on
after the bytes that preceded it.
"""

import asyncio
from collections.abc import Callable
from typing import cast

from podling.node.network.peers.frames import PAYLOAD_MAX, Type
from podling.traffic.relay.transports import SocketTransport

WINDOW = 2 * 1024 * 1024
"""The flow control window in bytes, enough for 1 Gbit/s with a round trip of 12 ms.

A sender may exceed it by one read.
"""


class Stream(asyncio.Protocol):
    """The local end of a stream. Frames may arrive before the local connection is made."""

    def __init__(self, send: Callable[[Type, bytes], None], ended: Callable[[], object]) -> None:
        self.call = "", ""
        """The addresses of the caller and of the called pod, if the caller is on this machine."""
        self._send = send
        self._ended = ended
        self._transport: SocketTransport | None = None
        self._early = bytearray()
        self._credit = WINDOW
        self._owed = 0
        """The received bytes for which the peer has not been granted new credit yet."""
        self._held = False
        self._writable = True
        self._local_end = self._remote_end = self._aborted = False

    def receive(self, kind: int, payload: bytearray) -> None:
        """Handle a frame from the peer. Raises ValueError if the peer exceeds the window."""
        if kind == Type.DATA:
            self._owed += len(payload)
            if self._owed > WINDOW + PAYLOAD_MAX or self._remote_end:
                raise ValueError("data exceeds the stream's window or follows its end")
            self._deliver(payload)
        elif kind == Type.END:
            self._remote_end = True
            self._deliver(bytearray())
        elif kind == Type.CREDIT:
            self._credit += int.from_bytes(payload)
            self._resume()
        elif kind == Type.RESET:
            self.abort()

    def hold(self) -> None:
        """Pause reading until `release`, regardless of credit, because the link is congested."""
        self._held = True
        if self._transport is not None:
            self._transport.pause_reading()

    def release(self) -> None:
        self._held = False
        self._resume()

    def reset(self) -> None:
        """Reset both ends."""
        if not self._aborted:
            self._send(Type.RESET, b"")
            self.abort()

    def abort(self) -> None:
        """Reset the local connection, once it has been given all that has arrived."""
        self._aborted = True
        if self._transport is not None:
            self._transport.reset()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(SocketTransport, transport)
        early, self._early = self._early, bytearray()
        self._deliver(early)
        if self._aborted:
            self.abort()

    def data_received(self, data: bytes) -> None:
        self._send(Type.DATA, data)
        self._credit -= len(data)
        if self._credit <= 0 and self._transport is not None:
            self._transport.pause_reading()

    def eof_received(self) -> bool:
        self._local_end = True
        self._send(Type.END, b"")
        return not self._remote_end

    def pause_writing(self) -> None:
        self._writable = False

    def resume_writing(self) -> None:
        self._writable = True
        self._grant()

    def connection_lost(self, exc: Exception | None) -> None:
        """Reset the stream unless it ended cleanly. This is also called if connecting fails."""
        if not self._aborted and not (self._local_end and self._remote_end):
            self._send(Type.RESET, b"")
        self._transport = None
        self._ended()

    def _resume(self) -> None:
        if self._credit > 0 and self._transport is not None and not (self._local_end or self._held):
            self._transport.resume_reading()

    def _deliver(self, data: bytearray) -> None:
        transport = self._transport
        if transport is None:
            self._early += data
        elif not transport.is_closing():
            transport.write(data)
            self._grant()
            if self._remote_end and self._local_end:
                transport.close()
            elif self._remote_end and not transport.is_closing():
                transport.write_eof()

    def _grant(self) -> None:
        if self._writable and self._owed >= WINDOW // 4:
            self._send(Type.CREDIT, self._owed.to_bytes(4))
            self._owed = 0
