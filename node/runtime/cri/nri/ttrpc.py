"""The NRI transport: calls in both directions over one socket, with ttrpc on each of two
multiplexed channels.

    frame     channel (4 bytes), length (4), the next bytes of that channel
    message   length (4), stream (4), type (1), flags (1), a Request or a Response

Numbers are big-endian. Source: PROTOCOL.md of github.com/containerd/ttrpc, and NRI's multiplexer.
"""

import asyncio
import contextlib
import itertools
import struct
from collections.abc import Callable
from typing import Final, NamedTuple

from google.protobuf.message import DecodeError, Message

from podling.node.runtime.nripb import nri_pb2 as nri

MESSAGE_LIMIT: Final = 4 << 20
"""The largest ttrpc message, in bytes."""
UNKNOWN, UNIMPLEMENTED = 2, 12

_FRAME, _HEADER = struct.Struct(">II"), struct.Struct(">IIBx")
_REQUEST, _RESPONSE = 1, 2


class Service(NamedTuple):
    channel: int
    name: str


PLUGIN: Final = Service(1, "nri.pkg.api.v1alpha1.Plugin")
RUNTIME: Final = Service(2, "nri.pkg.api.v1alpha1.Runtime")


class CallError(Exception):
    """A ttrpc call failed with this status."""

    def __init__(self, message: str, code: int = UNKNOWN) -> None:
        super().__init__(message)
        self.code = code


class Connection:
    """One end of a ttrpc connection. Calls are handled only while `serve` runs."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader = reader
        self._writer = writer
        self._streams = itertools.count(1, 2)
        self._waiting: dict[int, asyncio.Future[nri.Response]] = {}

    async def call(self, service: Service, method: str, request: Message) -> bytes:
        """Call a method, and return its encoded response. Raises CallError and ConnectionError."""
        if self._writer.is_closing():
            raise ConnectionError("the connection is closed")
        stream, payload = next(self._streams), request.SerializeToString()
        self._waiting[stream] = asyncio.get_running_loop().create_future()
        try:
            envelope = nri.Request(service=service.name, method=method, payload=payload)
            self._send(service.channel, stream, _REQUEST, envelope)
            response = await self._waiting[stream]
        finally:
            del self._waiting[stream]
        if response.status.code:
            raise CallError(response.status.message, response.status.code)
        return response.payload

    async def serve(self, handle: Callable[[nri.Request], Message]) -> None:
        """Handle calls until the peer closes or breaks the protocol. `handle` may raise
        CallError.
        """
        unread = {PLUGIN.channel: bytearray(), RUNTIME.channel: bytearray()}
        with contextlib.closing(self), contextlib.suppress(EOFError, OSError, DecodeError):
            while True:
                channel, size = _FRAME.unpack(await self._reader.readexactly(_FRAME.size))
                if channel not in unread or len(unread[channel]) + size > 2 * MESSAGE_LIMIT:
                    return
                unread[channel] += await self._reader.readexactly(size)
                while message := _take_message(unread[channel]):
                    stream, kind, body = message
                    if kind == _REQUEST:
                        self._send(channel, stream, _RESPONSE, _respond(handle, body))
                    elif (waiting := self._waiting.get(stream)) and not waiting.done():
                        waiting.set_result(nri.Response.FromString(body))

    def close(self) -> None:
        self._writer.transport.abort()
        for waiting in self._waiting.values():
            if not waiting.done():
                waiting.set_exception(ConnectionError("the connection is closed"))

    def _send(self, channel: int, stream: int, kind: int, message: Message) -> None:
        body = message.SerializeToString()
        data = _HEADER.pack(len(body), stream, kind) + body
        # Upstream's reader fails if the first frame exceeds its buffer, and if there are many.
        for piece in filter(None, (data[:4096], data[4096:])):
            self._writer.write(_FRAME.pack(channel, len(piece)) + piece)


def _take_message(unread: bytearray) -> tuple[int, int, bytes] | None:
    """Remove the first message from a buffer if it is complete, and return stream, type and
    body.
    """
    if len(unread) < _HEADER.size:
        return None
    size, stream, kind = _HEADER.unpack_from(unread)
    if len(unread) < (end := _HEADER.size + size):
        return None
    body = bytes(unread[_HEADER.size : end])
    del unread[:end]
    return stream, kind, body


def _respond(handle: Callable[[nri.Request], Message], body: bytes) -> nri.Response:
    try:
        return nri.Response(payload=handle(nri.Request.FromString(body)).SerializeToString())
    except CallError as error:
        return nri.Response(status=nri.Response.Status(code=error.code, message=str(error)))
