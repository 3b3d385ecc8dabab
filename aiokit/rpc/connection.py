"""What both ends of gRPC share: a connection with keepalive, and the messages of a call."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Self, cast

from podling.aiokit.rpc import framing
from podling.aiokit.rpc.framing import RpcError
from podling.aiokit.tls.third_parties import GRPC_HANDSHAKE_SECONDS
from podling.aiokit.web.http2 import Header, Http2Limits, Http2Session, Http2Stream

METADATA_BYTES = 16 << 10
ACKNOWLEDGED_BYTES = 8 << 10
"""What is taken from a stream before its window is opened again."""
MESSAGES_PER_TURN = 64
"""The messages that one call receives in a row before other work gets its turn."""


@dataclass(frozen=True, slots=True)
class RpcLimits:
    """The limits of one end. Times are in seconds."""

    message_bytes: int
    """The size of a received message."""
    calls: int = 100
    """The calls in progress, on one connection and in a whole server."""
    handshake: float = GRPC_HANDSHAKE_SECONDS
    """The time for the TLS handshake, and again for the peer's first HTTP/2 frame."""
    keepalive: float = 7200.0
    """The interval between pings."""
    keepalive_timeout: float = 20.0
    """The time after a ping within which something must arrive, or the connection is dropped."""
    window: int = 1 << 20
    """The bytes that the peer may send on a call before they are asked for."""
    unsent: int = 64 << 10
    """The unsent bytes of a call beyond which it is full."""
    calls_per_connection: int | None = None
    """A lower limit than `calls` for one connection, whose client then waits."""


class Connection(asyncio.Protocol):
    """An HTTP/2 connection that ends if its peer stops responding."""

    transport: asyncio.Transport
    session: Http2Session
    _timer: asyncio.TimerHandle

    def __init__(self, limits: RpcLimits, *, server: bool) -> None:
        self.limits = limits
        self.loop = asyncio.get_running_loop()
        self.closed = asyncio.Event()
        self.failure = ""
        """Why the connection has ended."""
        self._server = server
        self.received = 0
        """The number of bytes that have arrived."""
        self._received_at_ping = 0

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)
        limits = Http2Limits(
            self.limits.calls_per_connection or self.limits.calls,
            stream_window=self.limits.window,
            head_bytes=METADATA_BYTES,
            headers=METADATA_BYTES,  # Only their size is limited.
            buffer_bytes=self.limits.unsent,
            lenient=self._server,
        )
        self.session = Http2Session(self.transport, self, limits, server=self._server)
        self._timer = self.loop.call_later(self.limits.handshake, self._expect_life)

    def data_received(self, data: bytes) -> None:
        self.received += len(data)
        self.session.data_received(data)

    def pause_writing(self) -> None:
        self.session.writable(False)

    def resume_writing(self) -> None:
        self.session.writable(True)

    def connection_lost(self, exc: Exception | None) -> None:
        self.failure = self.failure or str(exc or "") or "the connection was closed"
        self._timer.cancel()
        self.session.lost()
        self.closed.set()

    def on_request(self, number: int, headers: Sequence[Header], *, last: bool) -> None:
        """Receive a new call, which only a server does."""

    def on_oversized_request(self, stream: Http2Stream) -> None:
        """Refuse a new call, which only a server does."""

    def on_ended(self) -> None:
        if not self.transport.is_closing():
            self.transport.close()

    def _ping(self) -> None:
        self._received_at_ping = self.received
        self.session.ping()
        self._timer = self.loop.call_later(self.limits.keepalive_timeout, self._expect_life)

    def _expect_life(self) -> None:
        if self.received > self._received_at_ping and self.session.greeted:
            self._timer = self.loop.call_later(self.limits.keepalive, self._ping)
        else:
            self.failure = "the peer does not respond"
            self.transport.abort()


class Call(Http2Stream):
    """The messages of one call. One task may receive them, and one may send.

    The peer's window opens only when the receiver waits for more. So a call never buffers more than
    one message and one window.
    """

    held = True
    full = False
    """Whether so much is unsent that the sender should wait with `drain`."""
    encoding = b""
    complete = False
    """Whether nothing more will arrive."""
    error: RpcError | None = None
    """What the receiver gets after the last message, unless the peer has ended in order."""
    _single = False
    """Whether only one message is expected."""
    _postponed = False
    """Whether the next message waits for memory, so that the window stays shut."""
    _received = 0
    _arrival: asyncio.Future[None] | None = None
    _room: asyncio.Future[None] | None = None
    _handle: Callable[[bytes], None] | None = None

    def __init__(self, connection: Connection) -> None:
        self.session = connection.session
        self.connection = connection
        self._buffer = bytearray()

    async def receive(self) -> bytes | None:
        """Return the next message, or None after the last one. Raises RpcError."""
        self._received += 1
        if not self._received % MESSAGES_PER_TURN:
            await asyncio.sleep(0)
        while (message := self._take()) is None:
            if self.error is not None:
                raise self.error
            if self.complete and not self._postponed:
                if self._buffer:
                    raise RpcError("INTERNAL", "the stream ends within a message")
                return None
            await self._more()
        return message

    async def receive_only(self) -> bytes:
        """Return the message of a peer that must send exactly one. Raises RpcError."""
        self._single = True
        if (message := self._take()) is None:
            message = await self.receive()
        while not (self.complete or self._buffer or self.error):
            await self._more()
        if self.error is not None:
            raise self.error
        if message is None or self._buffer:
            raise RpcError("INTERNAL", "this method takes exactly one message")
        return message

    async def receive_each(self, handle: Callable[[bytes], None]) -> None:
        """Call `handle` with each message. Raises RpcError, and whatever `handle` raises.

        A small message is handled as it arrives, which saves an iteration of the event loop.
        """
        self._handle = handle
        try:
            async for message in self:
                handle(message)
        finally:
            self._handle = None

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> bytes:
        if (message := await self.receive()) is None:
            raise StopAsyncIteration
        return message

    def send(self, message: bytes) -> None:
        """Queue a message. It is dropped if the call has ended."""
        self.write(framing.frame(message))

    def send_now(self, message: bytes) -> None:
        """Like `send`, for a sender that makes its own batches, so that waiting gains nothing."""
        if not self.ended:
            self.session.send_data_now(self, framing.frame(message))

    async def drain(self) -> None:
        """Wait until there is room for more messages, or the call has ended."""
        if self.full:
            self._room = self.connection.loop.create_future()
            await self._room

    def on_data(self, data: bytes) -> None:
        if not self.complete and not (self._handle and self._pass_on(self._handle, data)):
            self._buffer += data
            self._arrived()

    def on_end(self, trailers: Sequence[Header]) -> None:
        self.complete = True
        self._arrived()

    def on_full(self, full: bool) -> None:
        self.full = full
        if not full and self._room is not None and not self._room.done():
            self._room.set_result(None)

    def _pass_on(self, handle: Callable[[bytes], None], data: bytes) -> bool:
        """Handle `data` now if it is the whole message that the receiver waits for.

        The receiver still gets one now and then, to open the window and to let other work run.
        """
        arrival = self._arrival
        if self._buffer or arrival is None or arrival.done():
            return False
        message = framing.plain_message(data, self.connection.limits.message_bytes)
        if message is None or self.unacknowledged >= ACKNOWLEDGED_BYTES:
            return False
        try:
            handle(message)
        except Exception as error:  # noqa: BLE001 - the receiver raises it
            if not arrival.done():
                arrival.set_exception(error)
        return True

    def _take(self) -> bytes | None:
        limit = self.connection.limits.message_bytes
        return framing.take_message(self._buffer, limit, self.encoding)

    def _more(self) -> asyncio.Future[None]:
        """Let the peer send more, and return a future for the next thing that arrives."""
        if self.unacknowledged >= ACKNOWLEDGED_BYTES and not self._postponed:
            self.session.acknowledge(self)
        self._arrival = self.connection.loop.create_future()
        return self._arrival

    def _arrived(self) -> None:
        if self._arrival is not None and not self._arrival.done():
            self._arrival.set_result(None)
