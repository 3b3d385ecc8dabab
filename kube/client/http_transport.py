"""An aiohttp transport that sends HTTPS requests to one of several equivalent API servers.

It stays with one server, and fails over to the next in the list when that server:

* refuses the connection. The request goes to the next server, whatever its method.
* does not respond in time, which is the only sign that a stopped process gives. The request fails
  (it may still be carried out), and everything else open on that server is aborted, so that
  watches resume elsewhere.
* breaks a connection. A GET goes to the next server; a write fails, because it may have happened.
* responds 503 to a GET that another server serves, which means it is shutting down or cut off.

An idle watch sends nothing, so a server with open streams is probed at `/livez` whenever it has
been silent for `probe_interval`.

Many clients that lose one server all connect to the next at the same time. So each client opens
only a few connections at a time, and waits longer after each connect timeout: giving up early only
leaves the server more dead connections to work through. A server that keeps sending on its other
connections is busy, not gone, and is kept until the connect timeout reaches its cap.

With a single endpoint, failing over means new connections to the same address, which reach another
server if several share one listener.
"""

import asyncio
import errno
import logging
import ssl
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final, Protocol, Self, TypeVar
from urllib.parse import urlencode

import aiohttp
from aiohttp.client_proto import ResponseHandler
from yarl import URL

from podling.aiokit.links import HERE, INTACT, Links, end_at
from podling.aiokit.tasks import TaskSet, contain
from podling.kube.client.transport import HttpRequest, HttpResponse, TransportError

log = logging.getLogger(__name__)

PROBE: Final = HttpRequest("GET", "/livez", headers={"Accept": "*/*"})

CONNECT_SHARE: Final = 0.8
"""The share of a request's timeout that may be spent on connecting."""

_REFUSED: Final = (
    aiohttp.ClientConnectorError,
    aiohttp.ConnectionTimeoutError,
    aiohttp.ServerFingerprintMismatch,
)
"""Errors that occur before anything is sent, so that even a write may be retried elsewhere."""

_BROKEN: Final = (aiohttp.ClientError, OSError, RuntimeError)
"""Errors of a broken connection. aiohttp raises RuntimeError if its session was closed
meanwhile.
"""


@dataclass(frozen=True, slots=True)
class HttpTransportConfig:
    """Timeouts, limits and credentials of an `HttpTransport`. Times are in seconds."""

    connect_timeout: float = 2.0
    """Timeout for TCP and TLS together. It doubles each time it expires, until a server
    responds.
    """
    connect_timeout_cap: float = 16.0
    handshakes: int = 4
    """Most connections that may be in the middle of connecting at once."""
    max_requests: int = 1024
    """Most requests in flight, not counting streams. Further ones wait before their timeout
    starts.
    """
    keep_alive: float = 60.0
    """Time that an idle connection is kept open."""
    probe_interval: float = 1.0
    """Seconds without data from a server with open streams, after which it is probed."""
    probe_timeout: float = 1.5
    server_name: str = ""
    """The name expected in the server's certificate (default: the endpoint's host)."""
    token: str = field(default="", repr=False)
    """Bearer token, for authentication without a client certificate."""
    links: Links = INTACT
    """The injected faults between this client and the servers."""
    proxy: str = field(default="", repr=False)
    """URL of an HTTP proxy through which to connect. It may include a user and a password."""


class _Connection(ResponseHandler):
    """A connection that is aborted instead of closed.

    Over TLS, aiohttp would send close_notify and forget the connection. A stopped server never
    responds to that, so the socket would outlive the transport.
    """

    def close(self) -> None:
        self.abort()


class _Connector(aiohttp.TCPConnector):
    """A connector that limits concurrent connection attempts with the semaphore `handshakes`.

    It holds all uses of aiohttp's private attributes. aiohttp has no public setting for the class
    of a connection, for a limit on handshakes alone, or for turning off its retry.
    """

    def __init__(self, handshakes: asyncio.Semaphore, tls: ssl.SSLContext | None, keep: float):
        super().__init__(ssl=tls or False, limit=0, keepalive_timeout=keep)
        self._handshakes = handshakes
        connection = partial(_Connection, loop=asyncio.get_running_loop())
        self._factory = connection  # type: ignore[assignment] # a partial is invariant

    def new_session(self, **options: Any) -> aiohttp.ClientSession:
        """Return a session that never resends a PUT or DELETE, which may have taken effect."""
        session = aiohttp.ClientSession(connector=self, **options)
        session._retry_connection = False
        return session

    async def _create_connection(
        self, req: aiohttp.ClientRequest, traces: list[Any], timeout: aiohttp.ClientTimeout
    ) -> ResponseHandler:
        async with self._handshakes:
            if self.closed:
                left = OSError(errno.ECONNABORTED, "the client failed over to another server")
                raise aiohttp.ClientConnectorError(req.connection_key, left)
            return await super()._create_connection(req, traces, timeout)


class _Server:
    """All connections to one endpoint, from when it is chosen until the transport fails over."""

    def __init__(self, endpoint: str, connector: _Connector, config: HttpTransportConfig) -> None:
        self.endpoint = endpoint
        self.host = end_at(URL(endpoint).host or "", URL(endpoint).port)
        self.links = config.links
        self._server_name = config.server_name or None
        # aiohttp would send a header of the session to the proxy too.
        self._authorization = _authorization(config.token)
        self._connector = connector
        self._session = connector.new_session(
            headers={"Accept-Encoding": "identity"},
            proxy=config.proxy or None,
            skip_auto_headers=("User-Agent", "Content-Type"),
            cookie_jar=aiohttp.DummyCookieJar(),
            max_field_size=65_536,  # Warnings have up to 4,096 characters of four bytes each.
        )
        self.streams: set[_Stream] = set()
        self.heard = asyncio.get_running_loop().time()
        """The event loop time at which the last byte was received."""
        self.answered = False
        self._abandoned: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    async def send(self, request: HttpRequest, connect_timeout: float) -> aiohttp.ClientResponse:
        query = f"?{urlencode(request.query)}" if request.query else ""
        if self.links.rules:
            if not self.answered:
                await self._shake_hands(connect_timeout)
            await self.cross(HERE, self.host)
        return await self._session.request(
            request.method,
            URL(f"{self.endpoint}{request.path}{query}", encoded=True),
            headers=self._with_token(request.headers),
            data=request.body or None,
            server_hostname=self._server_name,
            allow_redirects=False,
            timeout=aiohttp.ClientTimeout(total=None, sock_connect=connect_timeout),
        )

    def _with_token(self, headers: Mapping[str, str]) -> Mapping[str, str]:
        if not self._authorization or "authorization" in map(str.lower, headers):
            return headers
        return {**self._authorization, **headers}

    async def cross(self, source: str, destination: str) -> None:
        """Wait for a faulty link. Raises ConnectionAbortedError if the server is left first."""
        await self.links.cross(source, destination, self._abandoned)
        if self._abandoned.done():
            raise ConnectionAbortedError("the client failed over to another server")

    async def _shake_hands(self, seconds: float) -> None:
        """Fail as a new connection would, if a round trip over a faulty link takes too long."""
        try:
            async with asyncio.timeout(seconds):
                await self.cross(HERE, self.host)
                await self.cross(self.host, HERE)
        except TimeoutError:
            raise aiohttp.ConnectionTimeoutError(f"cannot connect within {seconds:g} s") from None

    def alive(self) -> None:
        self.answered = True
        self.heard = asyncio.get_running_loop().time()

    def abort_streams(self, why: str) -> None:
        """Abort all open streams, so that their readers get a TransportError immediately."""
        for stream in tuple(self.streams):
            stream.abort(why)

    async def close(self) -> None:
        """Abort every connection."""
        if not self._abandoned.done():
            self._abandoned.set_result(None)
        # A stream may have opened since the failover, and aiohttp would never wake its reader.
        self.abort_streams("closed")
        await self._connector.close()
        await self._session.close()


class _Stream:
    """A streamed response, which is read while the server is still writing it."""

    def __init__(self, server: _Server, response: aiohttp.ClientResponse) -> None:
        self._server = server
        self._response = response
        self._aborted = ""
        server.streams.add(self)

    @property
    def status(self) -> int:
        return self._response.status

    @property
    def headers(self) -> dict[str, str]:
        return _headers(self._response)

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> bytes:
        try:
            piece = await self._response.content.readany()
            if self._server.links.rules:
                await self._server.cross(self._server.host, HERE)
        except _BROKEN as error:
            raise self._broke(_text(error)) from error
        if piece:
            self._server.alive()
            return piece
        if self._aborted:
            raise self._broke("aborted")
        raise StopAsyncIteration

    def _broke(self, why: str) -> TransportError:
        return TransportError(f"stream from {self._server.endpoint}: {self._aborted or why}")

    async def close(self) -> None:
        self._server.streams.discard(self)
        self._response.close()

    def abort(self, why: str) -> None:
        self._aborted = why
        self._server.streams.discard(self)
        self._response.close()


class _Answer(Protocol):
    @property
    def status(self) -> int: ...


_A = TypeVar("_A", bound=_Answer)
_Finish = Callable[[_Server, aiohttp.ClientResponse], Awaitable[_A]]


class HttpTransport:
    """A `Transport` to any of `endpoints`, such as `https://127.1.255.1:6443`."""

    def __init__(
        self,
        endpoints: Sequence[str],
        tls: ssl.SSLContext | None,
        config: HttpTransportConfig | None = None,
    ) -> None:
        """`tls` holds the CA to trust and the client certificate; pass None for plain HTTP."""
        if not endpoints:
            raise ValueError("no API server to talk to: the list of endpoints is empty")
        self._endpoints = tuple(endpoint.rstrip("/") for endpoint in endpoints)
        self._tls = tls
        self._config = config or HttpTransportConfig()
        self._chosen = 0
        self._server: _Server | None = None
        self._connect_timeout = self._config.connect_timeout
        self._handshakes = asyncio.Semaphore(self._config.handshakes)
        self._requests = asyncio.Semaphore(self._config.max_requests)
        self._complained: set[str] = set()
        """Endpoints whose failure has been logged since they last responded."""
        #: Servers that we failed over from and whose connections are being aborted.
        self._left: set[_Server] = set()
        self._comparing = False
        self._closed = False
        self._prober: asyncio.Task[None] | None = None
        self._tasks = TaskSet("http-transport", contain)

    @property
    def endpoint(self) -> str:
        """The server in use, or to be used next."""
        return self._endpoints[self._chosen]

    async def request(self, request: HttpRequest, *, timeout: float) -> HttpResponse:
        async with self._requests:
            return await self._deliver(request, timeout, _read)

    async def stream(self, request: HttpRequest, *, timeout: float) -> _Stream:
        stream = await self._deliver(request, timeout, _open_stream)
        if self._prober is None or self._prober.done():
            self._prober = self._tasks.keep(self._probe, name="probe")
        return stream

    async def close(self) -> None:
        self._closed = True
        await self._tasks.close()
        if self._server is not None:
            self._left.add(self._server)
            self._server.abort_streams("closed")
            self._server = None
        while self._left:
            await self._left.pop().close()

    async def _deliver(self, request: HttpRequest, timeout: float, finish: _Finish[_A]) -> _A:
        server = self._current()
        failure = ""
        busy = False
        try:
            async with asyncio.timeout(timeout):
                # Try each server once, plus one extra attempt for a stale keep-alive connection.
                for _ in range(len(self._endpoints) + 1):
                    server = self._current()
                    began = asyncio.get_running_loop().time()
                    try:
                        # The connect timeout is shorter than the total, so that we can tell which
                        # phase was slow.
                        patience = min(self._connect_timeout, CONNECT_SHARE * timeout)
                        answer = await finish(server, await server.send(request, patience))
                    except _BROKEN as error:
                        failure = f"{server.endpoint}: {_text(error)}"
                        busy = self._is_busy(server, error, began)
                        if busy:
                            continue
                        if isinstance(error, _REFUSED):
                            self._leave(server, _text(error))
                        elif request.method != "GET":
                            break
                    else:
                        server.alive()
                        self._complained.clear()
                        self._connect_timeout = self._config.connect_timeout
                        if answer.status == 503 and request.method == "GET":
                            answer = await self._compare(server, request, answer, finish)
                        return answer
        except TimeoutError:
            failure = f"{server.endpoint}: no answer within {timeout:g} s"
            if not busy:
                self._leave(server, f"no answer within {timeout:g} s")
        raise TransportError(f"{request.method} {request.path}: {failure}")

    async def _compare(
        self, server: _Server, request: HttpRequest, answer: _A, finish: _Finish[_A]
    ) -> _A:
        """After a 503 from `server`, try the other servers, and fail over if one of them serves."""
        if self._comparing or server is not self._server:
            return answer
        self._comparing = True
        try:
            for step in range(1, len(self._endpoints)):
                better = await self._ask_other(server, step, request, finish)
                if better is not None:
                    return better
        finally:
            self._comparing = False
        return answer

    async def _ask_other(
        self, server: _Server, step: int, request: HttpRequest, finish: _Finish[_A]
    ) -> _A | None:
        """Try the server `step` places further on. Switch to it and return its response, or return
        None if it does not serve either.
        """
        chosen = (self._chosen + step) % len(self._endpoints)
        other = self._open(chosen)
        try:
            async with asyncio.timeout(self._config.probe_timeout):
                answer = await finish(other, await other.send(request, self._connect_timeout))
            if answer.status == 503 or server is not self._server:
                return None
            self._leave(server, f"answers 503 while {other.endpoint} serves")
            self._chosen, self._server = chosen, other
            return answer
        except (TimeoutError, *_BROKEN):
            return None
        finally:
            if other is not self._server:
                await other.close()

    async def _probe(self) -> None:
        """Probe a silent server as long as it has streams."""
        loop = asyncio.get_running_loop()
        while (server := self._server) is not None and server.streams:
            quiet = loop.time() - server.heard
            if quiet < self._config.probe_interval:
                await asyncio.sleep(self._config.probe_interval - quiet)
                continue
            try:
                await self._deliver(PROBE, self._config.probe_timeout, _read)
            except TransportError as error:
                # The failed request has already triggered the failover, if one was needed.
                log.info("API server did not answer a probe: %s", error)

    def _current(self) -> _Server:
        if self._closed:
            raise TransportError("the transport is closed")
        if self._server is None:
            self._server = self._open(self._chosen)
        return self._server

    def _open(self, chosen: int) -> _Server:
        connector = _Connector(self._handshakes, self._tls, self._config.keep_alive)
        return _Server(self._endpoints[chosen], connector, self._config)

    def _is_busy(self, server: _Server, error: Exception, began: float) -> bool:
        """Whether `server` is alive but too busy to accept a connection. Doubles the connect
        timeout.
        """
        if server is not self._server or not isinstance(error, aiohttp.ConnectionTimeoutError):
            return False
        cap = self._config.connect_timeout_cap
        patient = self._connect_timeout < cap
        self._connect_timeout = min(2 * self._connect_timeout, cap)
        return patient and server.heard > began

    def _leave(self, server: _Server, why: str) -> None:
        """Fail over: abort everything open on `server` and use the next one from now on."""
        if server is not self._server:
            return
        self._server = None
        self._chosen = (self._chosen + 1) % len(self._endpoints)
        if server.endpoint not in self._complained:
            self._complained.add(server.endpoint)
            # A server that has never responded may only be starting.
            level = logging.WARNING if server.answered else logging.INFO
            log.log(
                level,
                "failing over from API server %s to %s: %s",
                server.endpoint,
                self.endpoint,
                why,
            )
        server.abort_streams(why)
        self._left.add(server)
        self._tasks.spawn(self._discard(server), name=f"leave {server.endpoint}")

    async def _discard(self, server: _Server) -> None:
        await server.close()
        self._left.discard(server)


async def _read(server: _Server, response: aiohttp.ClientResponse) -> HttpResponse:
    async with response:
        if server.links.rules:
            await server.cross(server.host, HERE)
        return HttpResponse(response.status, _headers(response), await response.read())


async def _open_stream(server: _Server, response: aiohttp.ClientResponse) -> _Stream:
    try:
        if server.links.rules:
            await server.cross(server.host, HERE)
    except BaseException:
        response.close()
        raise
    return _Stream(server, response)


def _headers(response: aiohttp.ClientResponse) -> dict[str, str]:
    headers = {name.lower(): value for name, value in response.headers.items()}
    if "warning" in headers:  # kube-apiserver sends each on a line of its own.
        headers["warning"] = ", ".join(response.headers.getall("Warning"))
    return headers


def _authorization(token: str) -> dict[str, str]:
    return {"Authorization": f"Bearer {token}"} if token else {}


def _text(error: BaseException) -> str:
    if isinstance(error, aiohttp.ClientHttpProxyError):  # Its own text has the proxy's password.
        return f"the proxy responded with status {error.status}"
    return str(error) or type(error).__name__
