"""One end of an HTTP/2 connection, with flow control for each stream. It alone uses ngh2.

A stream's window is opened only as fast as its data is taken, and the connection's window covers
all streams, so one slow stream does not hold up the others. Large responses take turns, and little
is handed to the socket ahead of time, so that a small one can overtake them. The proxy and `rpc`
are built on it.
"""

import asyncio
import contextlib
import socket
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

import ngh2

from podling.aiokit.web import header_blocks

Header = tuple[bytes, bytes]

CANCEL, INTERNAL_ERROR = int(ngh2.ErrorCode.CANCEL), int(ngh2.ErrorCode.INTERNAL_ERROR)
REFUSED_STREAM = int(ngh2.ErrorCode.REFUSED_STREAM)
_LARGEST_WINDOW = 2**31 - 1
_FIELD_OVERHEAD = 32
"""What a field counts for beside its name and value (RFC 9113, section 6.5.2)."""
_WRITE_BYTES = 256 << 10
"""The size of one write, and what the kernel may hold that it has not sent yet."""
_READ_BYTES = 32 << 10
"""What is decoded at a time, since compressed headers can grow four thousand times."""
_GOAWAY = bytes.fromhex("000008 07 00 00000000")
_IN_TURNS = ngh2.Priority(incremental=True)


@dataclass(frozen=True, slots=True)
class Http2Limits:
    """The limits of one connection."""

    streams: int
    stream_window: int
    head_bytes: int
    headers: int = 256
    buffer_bytes: int = 64 << 10
    """The unsent bytes of a stream beyond which it is full."""
    lenient: bool = False
    """Whether to accept the invalid headers that gRPC's servers accept (see `header_blocks`)."""


def _engine(limits: Http2Limits, *, server: bool) -> ngh2.Connection:
    configuration = ngh2.Configuration(
        auto_window_update=False,
        # These three end the connection, so the session checks the limits of a stream itself.
        max_inbound_header_list_size=header_blocks.BLOCK_BYTES,
        max_inbound_header_count=header_blocks.FIELDS,
        max_continuations=header_blocks.BLOCK_BYTES // header_blocks.FRAME_BYTES,
        max_send_header_block_length=2 * limits.head_bytes,
        # A peer that may open more streams may also cancel more. With 100 streams, these are the
        # library's own bursts and rates per second.
        stream_reset_rate_limit=(10 * limits.streams, limits.streams // 3),
        glitch_rate_limit=(100 * limits.streams, 10 * (limits.streams // 3)),
    )
    settings = {
        ngh2.Setting.MAX_CONCURRENT_STREAMS: limits.streams,
        ngh2.Setting.INITIAL_WINDOW_SIZE: limits.stream_window,
        ngh2.Setting.MAX_HEADER_LIST_SIZE: limits.head_bytes,
        ngh2.Setting.NO_RFC7540_PRIORITIES: 1,
    }
    engine = ngh2.Connection(ngh2.Role.SERVER if server else ngh2.Role.CLIENT, configuration)
    engine.initiate_connection(settings if server else settings | {ngh2.Setting.ENABLE_PUSH: 0})
    engine.set_local_window_size(_LARGEST_WINDOW)
    return engine


def first_request(data: bytes) -> dict[bytes, bytes] | None:
    """Return the headers of the first request in what a client has sent, if it is valid."""
    engine = _engine(Http2Limits(streams=100, stream_window=0, head_bytes=1 << 16), server=True)
    with contextlib.suppress(ValueError, ngh2.NGH2Error):
        engine.receive_data(header_blocks.HeaderFilter(server=True, lenient=True).filter(data))
        for event in engine.events():
            if isinstance(event, ngh2.RequestReceived):
                return dict(event.headers)
    return None


def _limit_unsent(connection: socket.socket | None) -> None:
    if connection is not None:
        option = getattr(socket, "TCP_NOTSENT_LOWAT", 25)  # conda's Python lacks Linux's number.
        with contextlib.suppress(OSError):  # It is closed already, or not TCP.
            connection.setsockopt(socket.IPPROTO_TCP, option, _WRITE_BYTES)


class Http2Stream:
    """The sending half of a stream. Subclasses override the methods that begin with `on_`."""

    number = 0
    unacknowledged = 0
    held = False
    takes_turns = False
    ended = False
    """Whether nothing more can be sent."""

    def __init__(self, session: Http2Session) -> None:
        self.session = session

    def write(self, data: bytes) -> None:
        if not self.ended:
            self.session.send_data(self, (data,))

    def write_all(self, parts: Sequence[bytes]) -> None:
        """Write several parts, which are not copied until they are sent."""
        if not self.ended:
            self.session.send_data(self, parts)

    def end(self, trailers: Sequence[Header] = ()) -> None:
        if not self.ended:
            self.ended = True
            self.session.send_end(self, trailers)

    def hold(self, held: bool) -> None:
        self.held = held
        if not held and self.unacknowledged:
            self.session.acknowledge(self)

    def half_close(self) -> bool:
        return False

    def on_interim_response(self, headers: Sequence[Header]) -> None:
        """Receive a response with a status below 200."""

    def on_response(self, headers: Sequence[Header], *, last: bool) -> None:
        """Receive the head of a response; `last` says that it ends the stream."""

    def on_data(self, data: bytes) -> None:
        """Receive a part of the body."""

    def on_end(self, trailers: Sequence[Header]) -> None:
        """Receive the end of the body."""

    def on_full(self, full: bool) -> None:
        """Learn that the stream's unsent data has passed the limit, or has been sent."""

    def on_closed(self, error_code: int) -> None:
        """Learn that the stream is over, whether it was complete or not."""


class Owner(Protocol):
    """The server or client that a session works for."""

    def on_request(self, number: int, headers: Sequence[Header], *, last: bool) -> None: ...

    def on_oversized_request(self, stream: Http2Stream) -> None:
        """Respond to a request whose headers exceed the limits."""

    def on_ended(self) -> None:
        """Close the transport, after what has been written to it."""


class Http2Session:
    """Turns the bytes of a connection into calls of its streams, and the other way around."""

    def __init__(
        self, transport: asyncio.Transport, owner: Owner, limits: Http2Limits, *, server: bool
    ) -> None:
        self.streams: dict[int, Http2Stream] = {}
        self._transport = transport
        self._owner = owner
        self._loop = asyncio.get_running_loop()
        self._full: dict[int, Http2Stream] = {}
        self._dismissed: dict[int, int] = {}
        """The streams to reset once their response has been sent, and the error code of each."""
        self._server = server
        self._filter = header_blocks.HeaderFilter(server=server, lenient=limits.lenient)
        self._last_request = 0
        self._within_frame = False
        """Whether the last write was cut off, possibly in the middle of a frame."""
        self._writable = True
        self._flush_due = self._over = False
        self._limits = limits
        self._engine = _engine(limits, server=server)
        self.greeted = False
        """Whether the peer's first frame has arrived."""
        self.capacity = limits.streams
        """The streams that may be open at once. The peer may lower it to 0 and raise it again."""
        self.closing = False
        """Whether no new stream may ever be opened."""
        _limit_unsent(transport.get_extra_info("socket"))
        self._flush_soon()

    def data_received(self, data: bytes) -> None:
        try:
            data = self._filter.filter(data)
        except ValueError:
            self._fail()
            return
        for at in range(0, len(data), _READ_BYTES):
            try:
                self._engine.receive_data(data[at : at + _READ_BYTES])
            except ngh2.NGH2Error:
                self._fail()
                return
            self._dispatch()
        if not self._flush_due and self._engine.want_write:
            self._flush_soon()

    def writable(self, writable: bool) -> None:
        self._writable = writable
        self._flush_soon()

    def lost(self) -> None:
        self._over = self.closing = True
        for number in list(self.streams):
            self._close(number, CANCEL)

    def send_request(self, stream: Http2Stream, headers: Sequence[Header], *, last: bool) -> None:
        stream.ended = last
        try:
            if self._over:
                raise ngh2.ConnectionClosingError
            stream.number = self._engine.send_request(headers, end_stream=last)
        except ngh2.NGH2Error:
            stream.ended = self.closing = True
            self._loop.call_soon(stream.on_closed, REFUSED_STREAM)
        else:
            self.streams[stream.number] = stream
            self._flush_soon()

    def send_head(self, stream: Http2Stream, headers: Sequence[Header], *, last: bool) -> None:
        stream.ended = last
        self._send(self._engine.send_response, stream.number, headers, end_stream=last)

    def send_response(
        self,
        stream: Http2Stream,
        headers: Sequence[Header],
        body: bytes,
        trailers: Sequence[Header],
    ) -> None:
        """Send a whole response, which costs less than its parts."""
        engine, number = self._engine, stream.number
        stream.ended = True
        try:
            engine.send_response(number, headers)
            engine.send_data(number, body)
            engine.send_trailers(number, trailers)
        except ngh2.NGH2Error:
            return
        if len(body) > header_blocks.FRAME_BYTES:
            self._take_turns(stream)
        self._flush_soon()

    def send_interim(
        self, stream: Http2Stream, status: int, headers: Sequence[Header] = ()
    ) -> None:
        fields = [(b":status", b"%d" % status), *headers]
        self._send(self._engine.send_informational_response, stream.number, fields)

    def queued_bytes(self, stream: Http2Stream) -> int:
        return self._engine.queued_body_size(stream.number)

    def blocked_bytes(self, stream: Http2Stream) -> int | None:
        """Return the bytes that wait for a stream's window; None if the connection is full."""
        return self._engine.queued_body_size(stream.number) if self._writable else None

    def send_data(self, stream: Http2Stream, parts: Sequence[bytes]) -> None:
        number = stream.number
        try:
            for part in parts:
                self._engine.send_data(number, part)
        except ngh2.NGH2Error:
            return
        self._flush_soon()
        queued = self._engine.queued_body_size(number)
        if queued > header_blocks.FRAME_BYTES:
            self._take_turns(stream)
        if queued > self._limits.buffer_bytes and number not in self._full:
            self._full[number] = stream
            stream.on_full(True)

    def send_data_now(self, stream: Http2Stream, data: bytes) -> None:
        """Write data in this iteration of the event loop, unless it can join a write that is due.

        Streams of this connection may be called back meanwhile.
        """
        due, self._flush_due = self._flush_due, True
        self.send_data(stream, (data,))
        if not due:
            self._flush()

    def send_end(self, stream: Http2Stream, trailers: Sequence[Header]) -> None:
        if trailers:
            self._send(self._engine.send_trailers, stream.number, trailers)
        else:
            self._send(self._engine.end_stream, stream.number)

    def reset(self, stream: Http2Stream, error_code: int) -> None:
        stream.ended = True
        if stream.number in self.streams:
            self._send(self._engine.reset_stream, stream.number, error_code)

    def dismiss(self, stream: Http2Stream) -> None:
        """Tell the client to stop sending, after the whole response (RFC 9113, section 8.1)."""
        if stream.number in self.streams:
            self._dismissed[stream.number] = ngh2.ErrorCode.NO_ERROR

    def reset_when_sent(self, stream: Http2Stream, error_code: int) -> None:
        """Reset a stream after what has been written to it, which `reset` would discard."""
        stream.ended = True
        if stream.number in self.streams:
            self._dismissed[stream.number] = error_code
            self._flush_soon()

    def is_sent(self, number: int) -> bool:
        """Whether no data of an open stream waits, and its end need not wait for a window."""
        engine = self._engine
        try:
            window = min(engine.remote_window_size, engine.stream_remote_window_size(number))
        except ngh2.NGH2Error:
            return True
        return window > 0 and not engine.queued_body_size(number)

    def widen(self, stream: Http2Stream, window: int) -> None:
        self._send(self._engine.set_local_window_size, window, stream_id=stream.number)

    def acknowledge(self, stream: Http2Stream) -> None:
        amount, stream.unacknowledged = stream.unacknowledged, 0
        try:  # Every request comes here, so it avoids the cost of `_send`.
            self._engine.acknowledge_received_data(amount, stream.number)
        except ngh2.NGH2Error:
            return
        if not self._flush_due and self._engine.want_write:
            self._flush_soon()

    def ping(self) -> None:
        self._send(self._engine.ping)

    def go_away(self) -> None:
        """Accept no further streams, and end the connection after the open ones."""
        self.closing = True
        self._send(self._engine.send_goaway)

    def _take_turns(self, stream: Http2Stream) -> None:
        """Interleave a response with others, which nghttp2 would send after it (RFC 9218)."""
        if self._server and not stream.takes_turns:
            stream.takes_turns = True
            prioritize = self._engine.set_stream_priority
            self._send(prioritize, stream.number, _IN_TURNS, ignore_client_signal=True)

    def _send(self, operation: Callable[..., object], *arguments: Any, **options: Any) -> None:
        try:
            operation(*arguments, **options)
        except ngh2.NGH2Error:
            # The peer may have reset the stream in bytes whose events have not been dispatched yet.
            return
        if not self._flush_due and self._engine.want_write:
            self._flush_soon()

    def _flush_soon(self) -> None:
        if not self._flush_due:
            self._flush_due = True
            self._loop.call_soon(self._flush)

    def _flush(self) -> None:
        self._flush_due = False
        if self._over or not self._writable or self._transport.is_closing():
            return
        try:
            if data := self._engine.data_to_send(_WRITE_BYTES):
                self._transport.write(data)
        except ngh2.NGH2Error:
            self._end()
            return
        self._within_frame = len(data) == _WRITE_BYTES
        if self._within_frame:
            self._flush_soon()
        elif self._dismissed:
            for number in list(filter(self.is_sent, self._dismissed)):
                self._send(self._engine.reset_stream, number, self._dismissed.pop(number))
        self._dispatch()
        for number in list(self._full):
            if number in self._full and not self._engine.queued_body_size(number):
                self._full.pop(number).on_full(False)

    def _dispatch(self) -> None:
        if not (events := self._engine.events()):
            return
        # A request that its client has already reset gets no work, which defuses floods of them.
        reset: Collection[int] = ()
        if ngh2.StreamReset in map(type, events):
            reset = {event.stream_id for event in events if type(event) is ngh2.StreamReset}
        for event in events:
            if type(event) is ngh2.DataReceived:
                self._receive(event)
            elif type(event) is ngh2.StreamClosed:
                self._close(event.stream_id, event.error_code)
            elif type(event) is ngh2.RequestReceived:
                if event.stream_id not in reset:
                    self._begin(event)
            elif isinstance(event, ngh2.ResponseReceived):
                if stream := self._receiver(event.stream_id, event.headers):
                    stream.on_response(event.headers, last=event.end_stream)
            elif isinstance(event, ngh2.TrailersReceived):
                if stream := self._receiver(event.stream_id, event.headers):
                    stream.on_end(event.headers)
            else:
                self._on_rare_event(event)

    def _begin(self, event: ngh2.RequestReceived) -> None:
        number = self._last_request = event.stream_id
        if self._fits(event.headers):
            self._owner.on_request(number, event.headers, last=event.end_stream)
        else:
            stream = self.streams[number] = Http2Stream(self)
            stream.number = number
            self._owner.on_oversized_request(stream)
            self.dismiss(stream)

    def _receiver(self, number: int, headers: Sequence[Header]) -> Http2Stream | None:
        """Return the stream that gets these headers. If they exceed the limits, it fails."""
        if number in self.streams and not self._fits(headers):
            self.reset(self.streams[number], CANCEL)
            self._close(number, CANCEL)
        return self.streams.get(number)

    def _fits(self, headers: Sequence[Header]) -> bool:
        size = _FIELD_OVERHEAD * len(headers)
        for name, value in headers:
            size += len(name) + len(value)
        return size <= self._limits.head_bytes and len(headers) <= self._limits.headers

    def _on_rare_event(self, event: ngh2.Event) -> None:
        if isinstance(event, ngh2.InformationalResponseReceived):
            if stream := self._receiver(event.stream_id, event.headers):
                stream.on_interim_response(event.headers)
        elif isinstance(event, ngh2.SettingsReceived):
            self.greeted = True
            offered = event.settings.get(ngh2.Setting.MAX_CONCURRENT_STREAMS, self.capacity)
            self.capacity = min(offered, self._limits.streams)
        elif isinstance(event, ngh2.GoAwayReceived):
            self.closing = True
        elif isinstance(event, ngh2.ConnectionClosed):
            self._end()

    def _receive(self, event: ngh2.DataReceived) -> None:
        stream, data = self.streams.get(event.stream_id), event.data
        if stream is None:
            self._send(self._engine.acknowledge_received_data, len(data), event.stream_id)
            return
        if data:
            stream.unacknowledged += len(data)
            stream.on_data(data)
            if not stream.held:
                stream.hold(False)
        if event.end_stream:
            stream.on_end(())

    def _close(self, number: int, error_code: int) -> None:
        stream = self.streams.pop(number, None)
        if stream is not None:
            self._full.pop(number, None)
            self._dismissed.pop(number, None)
            stream.ended = True
            stream.hold(False)
            stream.on_closed(error_code)

    def _fail(self) -> None:
        """End the connection with a GOAWAY frame, which an engine that has failed cannot send."""
        if self.greeted and not (self._over or self._within_frame or self._transport.is_closing()):
            code = ngh2.ErrorCode.PROTOCOL_ERROR
            self._transport.write(_GOAWAY + self._last_request.to_bytes(4) + code.to_bytes(4))
        self._end()

    def _end(self) -> None:
        self.lost()
        self._owner.on_ended()
