"""A kept HTTP/1.1 connection to an endpoint, which carries one request at a time."""

import asyncio
from collections.abc import Callable, Sequence
from typing import cast

import httptools

from podling.proxy.http_core import http1, limits, tcp
from podling.proxy.http_core.http1 import Fields
from podling.proxy.http_core.messages import UNKNOWN, Header, Request, ResponseReceiver, Upstream
from podling.proxy.http_core.routing import Refused
from podling.traffic.relay.transports import SocketTransport

_USUALLY_WITH_BODY = frozenset({b"POST", b"PUT", b"PATCH"})


class Http1Client(asyncio.Protocol):
    """The connection, and the `Stream` of its current request.

    The methods that begin with `on_` are the parser's callbacks. `changed` is called when the
    connection becomes `available` or `closed`.

        available   no request; any byte from the endpoint ends the connection
        waiting     `_receiver` is set, and the head of the final response has not arrived
        receiving   `_responded`: the body goes to `_receiver`
        complete    `_receiver` is None again; `_release_if_done` makes it available, or drops it
        tunnel      `_raw`: after status 101, bytes pass unparsed until the connection ends
        closed      `closed`, which any state can lead to

    The next request may be another client's. So a connection is reused only if both messages were
    complete and nothing followed the response. `_receiver` is cleared before it is told of the end
    or a failure, so it is told at most once.
    """

    transport: SocketTransport
    _request: Request

    def __init__(self, changed: Callable[[Http1Client], None]) -> None:
        self.available = True
        self.closed = False
        self.used = 0.0
        """The event loop time at which it was opened or last released. The pool sets it."""
        self._changed = changed
        self._parser = self._new_parser()
        self._fields = Fields()
        self._receiver: ResponseReceiver | None = None
        self._undelivered = 0
        """The bytes fed since the parser last delivered anything. It sets no limit itself."""
        self._sent = False
        """Whether the whole request is written. An endpoint may respond before that."""
        self._responded = False
        self._until_eof = False
        """Whether the response has no framing, so that a clean close is the end of its body."""
        self._raw = False
        self._reusable = False
        """Whether the last response has left the connection fit for another request."""
        self._held = False
        """Whether reading is paused, because the client cannot take more."""
        self._eof_sent = False
        self._eof_received = False

    @property
    def idle(self) -> bool:
        return self.available

    def begin(self, request: Request, receiver: ResponseReceiver) -> Upstream:
        self._request = request
        self._receiver = receiver
        self.available = self._responded = self._until_eof = self._reusable = False
        self._sent = not (request.length or request.upgrade)
        framing = b"host: %b\r\n" % request.authority
        if request.length or request.method in _USUALLY_WITH_BODY:
            framing += http1.framing(request.length)
        if request.upgrade:
            framing += b"connection: upgrade\r\nupgrade: %b\r\n" % request.upgrade
        line = b"%b %b HTTP/1.1" % (request.method, request.target)
        self._send(http1.head(line, request.headers, framing))
        return self

    def write(self, data: bytes) -> None:
        if data:
            self._send(http1.chunk(data) if self._request.length == UNKNOWN else data)

    def end(self, trailers: Sequence[Header] = ()) -> None:
        self._sent = True
        if self._request.length == UNKNOWN:
            self._send(http1.last_chunk(trailers))

    def abort(self) -> None:
        if self._receiver is not None:
            self._receiver = None
            self.break_off()

    def break_off(self) -> None:
        """End the connection. Only a tunnel needs a reset, since a request has its framing."""
        if self._raw:
            self.transport.reset()
        else:
            self.transport.drop()

    def hold(self, held: bool) -> None:
        if held != self._held and not self.transport.is_closing():
            self._held = held
            if held:
                self.transport.pause_reading()
            else:
                self.transport.resume_reading()

    def half_close(self) -> bool:
        self._eof_sent = True
        if self._eof_received:
            self.close()
        else:
            self.transport.write_eof()
        return True

    def stalled_seconds(self) -> float:
        return tcp.stalled_seconds(self.transport.get_extra_info("socket"))

    def close(self) -> None:
        self.available = False
        self.transport.close()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(SocketTransport, transport)
        self.transport.set_write_buffer_limits(limits.BUFFER_BYTES)

    def data_received(self, data: bytes) -> None:
        if self._raw or self._receiver is None:
            self.on_body(data)
            return
        self._undelivered += len(data)
        try:
            self._parser.feed_data(data)
        except httptools.HttpParserUpgrade as upgrade:
            self._switch(data[upgrade.args[0] :])
        except httptools.HttpParserCallbackError as error:
            if not isinstance(error.__context__, Refused):
                raise
            self._fail(str(error.__context__))
        except httptools.HttpParserError as error:
            self._fail("the response is malformed", str(error))
        else:
            if self._undelivered > limits.HEAD_BYTES:
                self._fail("the headers are too large")
            else:
                self._release_if_done()

    def on_message_begin(self) -> None:
        # If the response was complete, this is a second one that nobody asked for.
        self._reusable = False

    def on_header(self, name: bytes, value: bytes) -> None:
        self._fields.add(name, value)

    def on_headers_complete(self) -> None:
        status = self._parser.get_status_code()
        fields = self._fields
        # After 101 the parser raises HttpParserUpgrade, and `_switch` takes the headers.
        if status == 101 or self._receiver is None:
            return
        self._fields = Fields()
        self._undelivered = 0
        length = fields.finish()
        if status < 100:
            raise Refused(502, f"the status {status} is not valid")
        if status < 200:
            self._receiver.interim_response(status, fields.headers)
            return
        self._responded = True
        self._until_eof = length is None
        self._receiver.response(status, fields.headers, UNKNOWN if length is None else length)
        if self._request.method == b"HEAD":  # The parser cannot know that no body follows.
            self.on_message_complete()
            self._parser = self._new_parser()

    def on_body(self, data: bytes) -> None:
        self._undelivered = 0
        if self._receiver is None:
            self._fail("")
        else:
            self._receiver.response_data(data)

    def on_message_complete(self) -> None:
        receiver = self._receiver
        trailers = self._fields
        # The parser also reports the end of each interim response.
        if receiver is not None and self._responded:
            if trailers.size:
                self._fields = Fields()
                trailers.finish()
            self._receiver = None
            self._undelivered = 0
            self._reusable = self._sent and not self._eof_sent and self._parser.should_keep_alive()
            receiver.response_end(trailers.headers)

    def pause_writing(self) -> None:
        if self._receiver is not None:
            self._receiver.endpoint_full(True)

    def resume_writing(self) -> None:
        if self._receiver is not None:
            self._receiver.endpoint_full(False)

    def eof_received(self) -> bool:
        """Return whether to stay open for writing, which only a tunnel does."""
        self.available = False
        self._eof_received = True
        if self._raw and self._receiver is not None and self._receiver.endpoint_half_closed():
            return not self._eof_sent
        self.break_off()
        return False

    def connection_lost(self, exc: Exception | None) -> None:
        receiver, self._receiver = self._receiver, None
        self.available = False
        self.closed = True
        self._changed(self)
        if (
            receiver is not None
            and self._eof_received
            and (self._until_eof or (self._eof_sent and self._raw))
        ):
            receiver.response_end(())
        elif receiver is not None:
            receiver.endpoint_failed("the endpoint closed the connection")

    def _new_parser(self) -> httptools.HttpResponseParser:
        parser = httptools.HttpResponseParser(self)
        # The client never sees these forms, since every response is framed anew.
        parser.set_dangerous_leniencies(
            lenient_optional_cr_before_lf=True, lenient_spaces_after_chunk_size=True
        )
        return parser

    def _send(self, data: bytes) -> None:
        if self._receiver is not None and not (self._eof_sent or self.transport.is_closing()):
            self.transport.write(data)

    def _switch(self, rest: bytes) -> None:
        fields = self._fields
        receiver = self._receiver
        wanted = self._request.upgrade and self._parser.get_status_code() == 101
        if receiver is None or not wanted or fields.size > limits.HEAD_BYTES:
            self._fail("the endpoint switched protocols without being asked to")
            return
        self._raw = True
        upgrade = (b"upgrade", fields.noted.get(b"upgrade", b""))
        receiver.response(101, [*fields.headers, upgrade], UNKNOWN)
        if rest:
            self.on_body(rest)

    def _release_if_done(self) -> None:
        """Offer the connection again, now that it is clear that nothing follows the response."""
        if self._receiver is not None:
            return
        transport = self.transport
        if self._reusable and not (transport.is_closing() or transport.get_write_buffer_size()):
            self.available = True
            if self._held:
                self.hold(False)
            self._changed(self)
        else:
            self.break_off()

    def _fail(self, reason: str, cause: str = "") -> None:
        receiver, self._receiver = self._receiver, None
        self.available = self._reusable = False
        self.break_off()
        if receiver is not None:
            receiver.endpoint_failed(reason, cause=cause)
