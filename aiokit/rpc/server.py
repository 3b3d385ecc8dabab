"""Serves gRPC calls, each in a task that is cancelled when its caller leaves or its time is up."""

import asyncio
import contextlib
import socket
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from functools import cached_property

from podling.aiokit.http2 import Header
from podling.aiokit.rpc import framing
from podling.aiokit.rpc.authorities import AuthorityFilter
from podling.aiokit.rpc.connection import Call, Connection, RpcLimits
from podling.aiokit.rpc.framing import Metadata, RpcError
from podling.aiokit.rpc.listeners import Listener, TlsSource
from podling.aiokit.tasks import TaskSet, contain

#: Serves a call, or raises RpcError. It returns its only response, or sends any number of them.
Handler = Callable[["ServerCall"], Awaitable[bytes | None]]

_HEAD = ((b":status", b"200"), (b"content-type", framing.CONTENT_TYPE))
_OK = ((b"grpc-status", b"0"),)


class ServerCall(Call):
    """The server's end of a call. Its head, messages and status are sent in that order."""

    connection: "ServerConnection"
    headers: Mapping[bytes, bytes]
    task: asyncio.Task[None] | None = None
    """The task of the handler, until that has finished."""
    _begun = False
    _deadline: asyncio.TimerHandle | None = None

    def begin(self, metadata: Metadata = ()) -> None:
        """Send the head of the response now, instead of with the first message."""
        self._begun = True
        head = (*_HEAD, *framing.fields_of(metadata)) if metadata else _HEAD
        if not self.ended:
            self.session.send_head(self, head, last=False)

    def send(self, message: bytes) -> None:
        if not self._begun:
            self.begin()
        self.write(framing.frame(message))

    async def run(self, handler: Handler) -> None:
        try:
            if (timeout := self.headers.get(b"grpc-timeout")) is not None:
                seconds = framing.seconds_of(timeout)
                self._deadline = self.connection.loop.call_later(seconds, self._expire)
            response = await handler(self)
            if response is not None and self.complete and not self._begun:
                self.session.send_response(self, _HEAD, framing.frame(response), _OK)
                return
            if response is not None:
                self.send(response)
            self.finish(_OK)
        except RpcError as error:
            self.finish(error.trailers())
        finally:
            self.task = None
            if self._deadline is not None:
                self._deadline.cancel()
            if not self.ended:
                self.finish(RpcError("UNKNOWN", "the call has failed in the server").trailers())

    def finish(self, trailers: Sequence[Header]) -> None:
        """Send the status, and discard whatever the caller still sends."""
        if self._begun:
            self.end(trailers)
        elif not self.ended:
            self.session.send_head(self, (*_HEAD, *trailers), last=True)
        self.complete = True
        self._buffer.clear()
        self.hold(False)

    def on_closed(self, error_code: int) -> None:
        if self.task is not None:
            self.task.cancel()
            self.task = None

    def _expire(self) -> None:
        self.error = RpcError("DEADLINE_EXCEEDED", "context deadline exceeded")
        self.finish(self.error.trailers())
        self.on_closed(0)


class ServerConnection(Connection):
    """The connection of one client."""

    def __init__(self, server: "RpcServer") -> None:
        super().__init__(server.limits, server=True)
        self._owner = server
        self._authorities = AuthorityFilter()

    @cached_property
    def common_name(self) -> str:
        """The common name of the client's verified certificate; empty if it has none."""
        subject = (self.transport.get_extra_info("peercert") or {}).get("subject", ())
        return next((value for part in subject for name, value in part if name == "commonName"), "")

    @property
    def peer(self) -> str:
        """The `host:port` of a client that uses TCP."""
        host, port, *_ = self.transport.get_extra_info("peername") or ("unknown", 0)
        return f"{host}:{port}"

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self._owner.connections.add(self)

    def data_received(self, data: bytes) -> None:
        super().data_received(self._authorities.filter(data))

    def connection_lost(self, exc: Exception | None) -> None:
        self._owner.connections.discard(self)
        super().connection_lost(exc)

    def on_request(self, number: int, headers: Sequence[Header], *, last: bool) -> None:
        call = self.session.streams[number] = ServerCall(self)
        call.number, call.complete = number, last
        call.headers = fields = dict(headers)
        call.encoding = fields.get(b"grpc-encoding", b"")
        is_grpc = fields.get(b"content-type", b"").startswith(framing.CONTENT_TYPE)
        if is_grpc and fields[b":method"] == b"POST":
            self._owner.serve(call)
        else:
            self.session.send_head(call, [(b":status", b"405" if is_grpc else b"415")], last=True)
            call.finish(())


class RpcServer:
    """Serves handlers by their paths, `/package.Service/Method`."""

    def __init__(self, handlers: Mapping[str, Handler], limits: RpcLimits) -> None:
        self.limits = limits
        self.connections: set[ServerConnection] = set()
        self._handlers = {path.encode(): handler for path, handler in handlers.items()}
        self._listeners: list[Listener] = []
        self._calls = TaskSet("grpc", contain)

    def listen(self, sockets: Iterable[socket.socket], tls: TlsSource | None) -> None:
        """Take over listening sockets. Their clients wait until `start`."""
        self._listeners += [
            Listener(each, tls, lambda: ServerConnection(self), self.limits.handshake)
            for each in sockets
        ]

    def start(self) -> None:
        for listener in self._listeners:
            listener.start()

    async def stop(self, grace: float) -> None:
        """Refuse new calls, and cancel those that take more than `grace` seconds to finish."""
        while self._listeners:
            await self._listeners.pop().close()
        for connection in self.connections:
            connection.session.go_away()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(grace):
                await self._all_closed()
        for connection in tuple(self.connections):
            connection.transport.abort()
        await self._all_closed()
        await self._calls.close()

    def serve(self, call: ServerCall) -> None:
        path = call.headers[b":path"]
        if (handler := self._handlers.get(path)) is None:
            service, _, method = path.decode(errors="replace").removeprefix("/").rpartition("/")
            text = f"unknown method {method} for service {service}"
            call.finish(RpcError("UNIMPLEMENTED", text).trailers())
        elif len(self._calls) >= self.limits.calls:
            call.finish(RpcError("RESOURCE_EXHAUSTED", "too many calls are in progress").trailers())
        else:
            call.task = self._calls.spawn(call.run(handler), name="call")

    async def _all_closed(self) -> None:
        for connection in tuple(self.connections):
            await connection.closed.wait()
