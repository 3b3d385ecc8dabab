"""The HTTPS frontend: a thin adapter between aiohttp and the REST handler.

It authenticates the caller, lets the handler read the body once the request is authorized, and
writes the response. Streamed data goes straight to the transport (`stream_sink`), so one event
reaches a thousand watchers without waking a thousand tasks. When a client disconnects, the task
that serves it is canceled.
"""

import asyncio
import contextlib
import socket
import ssl
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol, cast
from urllib.parse import parse_qsl

from aiohttp import web
from aiohttp.helpers import rfc822_formatted_time
from aiohttp.http_exceptions import HttpProcessingError, LineTooLong
from multidict import CIMultiDict

from podling.aiokit.concurrency.tasks import OnDeath, TaskSet, contain
from podling.aiokit.tls.tls_contexts import serving_context
from podling.aiokit.web.acceptor import Acceptor, PeerTimeouts, listen
from podling.aiokit.web.anonymous_peers import AnonymousLimits, AnonymousPeer, AnonymousPeers
from podling.controlplane.apiserver.authentication import revocation, web_socket_tokens
from podling.controlplane.apiserver.authorization import impersonation
from podling.controlplane.apiserver.frontends import http2_relay, web_socket_body
from podling.controlplane.apiserver.frontends.http2_connections import Http2Connections
from podling.controlplane.apiserver.frontends.http2_relay import Http2Relay
from podling.controlplane.apiserver.frontends.request_bodies import (
    UNCOUNTED,
    BodyBudget,
    BodyShare,
    RequestBody,
    UnfinishedBodies,
)
from podling.controlplane.apiserver.frontends.request_heads import CountingProtocol
from podling.controlplane.apiserver.frontends.stream_sink import StreamSink, WriteCoalescer
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse, Body
from podling.controlplane.apiserver.rest.request_handler import error_response
from podling.controlplane.apiserver.users import ANONYMOUS, ANONYMOUS_USER, User, identify
from podling.kube.objects import errors
from podling.traffic import http_upgrade

if TYPE_CHECKING:
    from podling.controlplane.apiserver.frontends.http2_rest import RestConnection

KEEP_ALIVE = 120.0
"""Seconds an idle connection is kept: longer than Go's clients keep theirs (90)."""

BACKLOG = 4096
"""The listen backlog. On a shared listener it also holds connections while no server runs."""

REQUEST_LINE_MAX = 256 << 10
"""The longest request line in bytes; it fits a partly percent-encoded selector of 128 KiB."""
HEADER_MAX = 32 << 10
"""The longest header in bytes; it fits an OIDC token with hundreds of groups."""
PARTS_MAX = 100
"""The most segments in a path, and the most parameters in the query of an anonymous caller."""
PARAMETERS_MAX = 10_000
"""The most parameters in a query, as in Go's `net/url`. Each argument of an exec is one."""


class Handle(Protocol):
    """The REST handler: it returns the response to a request, and reads the body if needed."""

    def __call__(self, request: ApiRequest, body: Body) -> Awaitable[ApiResponse]: ...


#: Authenticates a client certificate and an `Authorization` header. Raises ApiError.
Authenticate = Callable[[Mapping[str, Any] | None, str], Awaitable[User]]


@dataclass(frozen=True, slots=True)
class TlsFiles:
    """The paths of the server's PEM files."""

    certificate: str
    key: str
    client_ca: str
    """The CA bundle that verifies client certificates."""


@dataclass(frozen=True, slots=True)
class HttpServerConfig:
    """The addresses, TLS files and limits of the HTTP server."""

    tls: TlsFiles | None
    """With None, the server speaks plain HTTP and has no client certificates."""
    address: str = ""
    """This server's own address; empty for none."""
    port: int = 0
    """The port on `address`; 0 picks a free one."""
    listener_fd: int | None = None
    """A listening socket that was inherited, which other servers listen on too."""
    drain_seconds: float = 5.0
    """Seconds that requests get to finish when the server stops."""
    body_bytes_max: int = 64 << 20
    """The most bytes that the bodies of all requests in progress may use together."""
    head_bytes_max: int = 32 << 20
    """The most bytes that large request lines and headers may use together."""
    anonymous: AnonymousLimits = field(default_factory=AnonymousLimits)
    timeouts: PeerTimeouts = field(default_factory=PeerTimeouts)
    allows: Callable[[str], bool] | None = None
    """Decides by its IP address whether a client may connect (default: all may)."""


def server_context(files: TlsFiles, *, http2: bool = False) -> ssl.SSLContext:
    """Return a TLS context in which client certificates are optional. Raises OSError."""
    context = serving_context(files.certificate, files.key, files.client_ca, ssl.CERT_OPTIONAL)
    # The first one wins, so only clients that cannot use HTTP/1.1, as gRPC's, get the second.
    context.set_alpn_protocols(["http/1.1", http2_relay.ALPN] if http2 else ["http/1.1"])
    # Kubernetes' clients resume no sessions, and a ticket takes a third of a handshake's time.
    context.num_tickets = 0
    context.options |= ssl.OP_NO_RENEGOTIATION
    return context


class StatusProtocol(CountingProtocol):
    """One HTTP connection. Malformed HTTP gets a Status response and logs no traceback."""

    is_relaying = False
    """Whether it carries a tunnel or a log, which needs no store and cannot be resumed."""
    sink: StreamSink | None = None
    """The sink of the response that it is streaming."""

    def __init__(
        self,
        divert: Callable[[asyncio.Protocol, asyncio.Transport, Callable[[], None]], bool],
        server: web.Server,
        heads: BodyBudget,
        **options: Any,
    ) -> None:
        """`divert` returns whether it has taken a new connection, which it may give back."""
        super().__init__(server, heads, **options)
        self._divert = divert

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        serve = partial(super().connection_made, transport)
        # It is set if the transport is a stream of an HTTP/2 connection.
        self.http2_peer: AnonymousPeer | None = transport.get_extra_info("http2_peer")
        if self.http2_peer or not self._divert(self, cast(asyncio.Transport, transport), serve):
            serve()

    def pause_writing(self) -> None:
        super().pause_writing()
        if self.sink is not None:
            self.sink.on_full(True)

    def resume_writing(self) -> None:
        super().resume_writing()
        if self.sink is not None:
            self.sink.on_full(False)

    def handle_error(
        self,
        request: web.BaseRequest,
        status: int = 500,
        exc: BaseException | None = None,
        message: str | None = None,
    ) -> web.StreamResponse:
        if not isinstance(exc, HttpProcessingError) or request.writer.output_size:
            return super().handle_error(request, status, exc, message)
        # aiohttp's own message quotes the request, with its credentials.
        error: errors.ApiError = errors.BadRequest("the request is not valid HTTP")
        if isinstance(exc, LineTooLong):
            text = f"the request line or a header is longer than {exc.args[1]} bytes"
            error = errors.ApiError(text, code=431, reason=errors.RequestEntityTooLarge.REASON)
        return WholeResponse(error_response(error), keep_alive=False)


class HttpServer:
    """The HTTP server component, which serves from `start` to `stop`."""

    name = "apiserver-http"

    def __init__(
        self,
        config: HttpServerConfig,
        handle: Handle,
        authenticate: Authenticate,
        on_death: OnDeath | None = None,
        relay: Http2Relay | None = None,
    ) -> None:
        """With `relay`, the server also accepts HTTP/2, and passes gRPC's connections to it."""
        self._config = config
        self._relay = relay
        self._http2: Http2Connections | None = None
        self._authenticate = authenticate
        self._handle = handle
        self._on_death = on_death
        self._budget = BodyBudget(config.body_bytes_max)
        self._unfinished = UnfinishedBodies()
        self._runner: web.ServerRunner | None = None
        self._acceptors: list[Acceptor] = []
        self._shared_address: object = None
        self._anonymous = AnonymousPeers(config.anonymous)
        self._tunnels = TaskSet("tunnels", contain)
        self._coalescer = WriteCoalescer()
        self.port = 0
        """The port that is bound on the server's own address, once started."""

    async def start(self) -> None:
        """Start listening. Raises OSError if an address is in use or a file cannot be read."""
        config = self._config
        server = web.Server(self._serve, handler_cancellation=True)
        protocol = partial(
            StatusProtocol,
            self._divert,
            server,
            BodyBudget(config.head_bytes_max),
            loop=asyncio.get_running_loop(),
            access_log=None,
            keepalive_timeout=KEEP_ALIVE,
            max_line_size=REQUEST_LINE_MAX,
            max_field_size=HEADER_MAX,
            read_bufsize=UNCOUNTED,
            auto_decompress=False,
        )
        if self._relay is not None:
            self._http2 = Http2Connections(self._relay, protocol, KEEP_ALIVE)
        self._runner = web.ServerRunner(server, shutdown_timeout=config.drain_seconds)
        await self._runner.setup()
        context = server_context(config.tls, http2=bool(self._relay)) if config.tls else None
        listeners = []
        if config.listener_fd is not None:
            shared = socket.socket(fileno=config.listener_fd)
            shared.setblocking(False)
            shared.listen(BACKLOG)
            self._shared_address = shared.getsockname()
            listeners.append(shared)
        if config.address:
            own = listen(config.address, config.port, BACKLOG)
            self.port = own.getsockname()[1]
            listeners.append(own)
        for listener in listeners:
            acceptor = Acceptor(
                listener,
                context,
                protocol,
                self._anonymous,
                config.timeouts,
                self._on_death,
                config.allows,
            )
            self._acceptors.append(acceptor)
            acceptor.start()

    async def stop(self) -> None:
        """Stop accepting connections, let requests finish, and close the remaining connections."""
        for acceptor in self._acceptors:
            await acceptor.close()
        self._acceptors.clear()
        # They end when their clients close them, which a drain does not wait for.
        await self._tunnels.close()
        for each in self._over_http2():
            each.session.go_away()
        if self._runner is not None:
            await self._runner.cleanup()
            self._runner = None
        for each in self._over_http2():
            each.transport.close()

    async def share(self, wanted: bool) -> None:
        """Return to the shared listener, or leave it and disconnect the clients that it brought."""
        if self._shared_address is None:
            return
        await self._acceptors[0].pause()
        if wanted:
            self._acceptors[0].start()
            return
        served = [each.transport for each in self._connections() if not each.is_relaying]
        for transport in *served, *self._diverted():
            if transport and transport.get_extra_info("sockname") == self._shared_address:
                transport.abort()
        for each in self._over_http2():
            if each.transport.get_extra_info("sockname") == self._shared_address:
                each.session.go_away()

    def _over_http2(self) -> list[RestConnection]:
        return list(self._http2.rest) if self._http2 else []

    def _connections(self) -> list[StatusProtocol]:
        server = self._runner.server if self._runner else None
        return cast(list[StatusProtocol], server.connections) if server else []

    def _diverted(self) -> list[asyncio.Transport]:
        return self._relay.transports() if self._relay else []

    def _divert(
        self, protocol: asyncio.Protocol, transport: asyncio.Transport, serve: Callable[[], None]
    ) -> bool:
        tls = transport.get_extra_info("ssl_object")
        if self._http2 is None or tls is None or tls.selected_alpn_protocol() != http2_relay.ALPN:
            return False
        if peer := self._anonymous.find(protocol):
            self._http2.take(transport, peer, serve)
        else:  # It was given up during its handshake.
            transport.abort()
        return True

    def disconnect(self, condition: Callable[[User], bool]) -> None:
        """Abort all connections, streams included, whose certificate's user meets `condition`."""
        served = [each.transport for each in self._connections()]
        for transport in *served, *self._diverted(), *(e.transport for e in self._over_http2()):
            if transport and condition(identify(transport.get_extra_info("peercert"))):
                transport.abort()

    async def _serve(self, request: web.BaseRequest) -> web.StreamResponse:
        self._anonymous.requested(request)
        protocol: StatusProtocol = request.protocol  # type: ignore[assignment]
        protocol.requested(request)
        transport = request.transport
        certificate = transport.get_extra_info("peercert") if transport else None
        try:
            authenticate = partial(self._authenticate, certificate, _authorization(request))
            user = await authenticate()
        except errors.ApiError as refusal:
            return await self._respond(request, ANONYMOUS_USER, refusal)
        if user.name != ANONYMOUS:
            self._anonymous.authenticated(request)
            if protocol.http2_peer:
                protocol.http2_peer.step_aside()
        if not revocation.applies_to(user):
            return await self._respond(request, user)
        try:
            return await revocation.while_valid(self._respond(request, user), authenticate)
        except errors.Unauthorized:
            if transport:
                transport.abort()  # The response may have begun, and must not look complete.
            return http_upgrade.Finished()

    async def _respond(
        self, request: web.BaseRequest, user: User, refusal: errors.ApiError | None = None
    ) -> web.StreamResponse:
        """`refusal` is the error to respond with if the credentials are bad."""
        protocol = cast(StatusProtocol, request.protocol)
        with BodyShare(self._budget) as share:
            body = RequestBody(request, share, self._unfinished, self._config.timeouts.body)
            try:
                response = await self._handle(_head(request, user, refusal), body)
            except errors.ApiError as error:
                response = error_response(error)
        if response.tunnel is not None:
            protocol.is_relaying = True
            connection = await http_upgrade.accept(request, response.headers)
            await self._tunnels.spawn(response.tunnel(connection), name=request.path)
            return http_upgrade.Finished()
        body.abandon()
        if response.stream is None:
            return _whole(request, response)
        if response.web_socket and "Upgrade" in request.headers:
            served = await web_socket_body.serve(request, response)
            if served is not None:
                return served
        protocol.is_relaying = request.path.endswith("/log")
        answer = await _stream(request, response, self._coalescer)
        protocol.is_relaying = False
        return answer


def _authorization(request: web.BaseRequest) -> str:
    """Return the `Authorization` header, or the token of a WebSocket as one. Raises ApiError."""
    authorization = request.headers.get("Authorization", "")
    if not authorization and (protocols := _protocols(request)):
        token, _ = web_socket_tokens.split(protocols)
        return f"Bearer {token}" if token else ""
    return authorization


def _head(request: web.BaseRequest, user: User, refusal: errors.ApiError | None) -> ApiRequest:
    """Build the `ApiRequest`, without its body. Raises errors.BadRequest."""
    path, raw_query = request.rel_url.raw_path, request.rel_url.raw_query_string
    if path.count("/") > PARTS_MAX:
        raise errors.BadRequest(f"the path has more than {PARTS_MAX} segments")
    headers = {name.lower(): value for name, value in request.headers.items()}
    if "upgrade" in headers:
        headers |= _upgrade_headers(request)
    impersonates = any(name.startswith(impersonation.HEADERS) for name in headers)
    return ApiRequest(
        method=request.method,
        path=path,
        query=_query(raw_query, user) if raw_query else {},
        headers=headers,
        user=user,
        impersonated=impersonation.wanted_user(request.headers.items()) if impersonates else None,
        raw_query=raw_query,
        refusal=refusal,
        source=request.remote or "",
    )


def _query(raw: str, user: User) -> dict[str, str]:
    """Parse a query string. For a repeated parameter, the first value is used."""
    most = PARTS_MAX if user.name == ANONYMOUS else PARAMETERS_MAX
    try:
        pairs = parse_qsl(raw, keep_blank_values=True, max_num_fields=most)
    except ValueError as error:
        raise errors.BadRequest(f"more than {most} query parameters") from error
    return dict(reversed(pairs))


def _protocols(request: web.BaseRequest) -> str:
    """The subprotocols that a WebSocket's client offers."""
    if request.headers.get("Upgrade", "").lower() != "websocket":
        return ""
    return ", ".join(request.headers.getall("Sec-WebSocket-Protocol", ()))


def _upgrade_headers(request: web.BaseRequest) -> dict[str, str]:
    """Return the upgrade headers to pass on, without the bearer token meant for this server."""
    passed = http_upgrade.passed(request.headers)
    if protocols := _protocols(request):
        _, passed["sec-websocket-protocol"] = web_socket_tokens.split(protocols)
    return passed


def _headers(response: ApiResponse) -> CIMultiDict[str]:
    headers = CIMultiDict({"Content-Type": response.content_type, **response.headers})
    for cookie in response.cookies:
        headers.add("Set-Cookie", cookie)
    return headers


def _whole(request: web.BaseRequest, response: ApiResponse) -> web.StreamResponse:
    if response.body and request.method != "HEAD" and request.version >= (1, 1):
        return WholeResponse(response, keep_alive=request.keep_alive)
    headers = _headers(response)
    return web.Response(status=response.status, headers=headers, body=response.body)


class WholeResponse(web.StreamResponse):
    """A response whose complete body is written together with its headers.

    It skips the handling of cookies, chunking and compression in `web.Response`, which takes longer
    than parsing the request.
    """

    def __init__(self, response: ApiResponse, *, keep_alive: bool) -> None:
        super().__init__(status=response.status)
        self._response = response
        self._keeps_alive = keep_alive

    @property
    def keep_alive(self) -> bool:
        return self._keeps_alive

    async def prepare(self, request: web.BaseRequest) -> None:
        headers = _headers(self._response)
        headers["Content-Length"] = str(len(self._response.body))
        headers["Date"] = rfc822_formatted_time()
        if not self._keeps_alive:
            headers["Connection"] = "close"
        await request.writer.write_headers(f"HTTP/1.1 {self.status} {self.reason}", headers)
        await request.writer.write_eof(self._response.body)

    async def write_eof(self, data: bytes = b"") -> None:
        return None


async def _stream(
    request: web.BaseRequest, response: ApiResponse, coalescer: WriteCoalescer
) -> web.StreamResponse:
    assert response.stream is not None
    headers = _headers(response)
    answer = web.StreamResponse(status=response.status, headers=headers)
    if request.version >= (1, 1):
        answer.enable_chunked_encoding()
    else:
        answer.force_close()
    try:
        await answer.prepare(request)
    except ConnectionError:  # The client left while its request was handled.
        return answer
    if request.method == "HEAD" or request.transport is None:
        return answer
    # Clients wait for the head of the answer, which aiohttp would send with the first event.
    request.writer.send_headers()
    chunked = request.version >= (1, 1)
    sink = StreamSink(request.transport, request.writer.drain, coalescer, chunked=chunked)
    protocol = cast(StatusProtocol, request.protocol)
    protocol.sink = sink
    sink.on_full(protocol.writing_paused)
    try:
        await response.stream(sink)
        if not sink.aborted:
            with contextlib.suppress(ConnectionError):  # The client left as the stream ended.
                await sink.finish()
                await answer.write_eof()
    finally:
        protocol.sink = None
    return answer
