"""The HTTP connections to one API server, which can all be aborted at once."""

import asyncio
import errno
import ssl
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final, Protocol, Self
from urllib.parse import urlencode

import aiohttp
from aiohttp.client_proto import ResponseHandler
from yarl import URL

from podling.kube.client.transport import HttpRequest, HttpResponse, TransportError
from podling.traffic.links import HERE, INTACT, Links, end_at

UNSENT: Final = (
    aiohttp.ClientConnectorError,
    aiohttp.ConnectionTimeoutError,
    aiohttp.ServerFingerprintMismatch,
)
"""Errors that occur before anything is sent, so that even a write may be retried elsewhere."""

BROKEN: Final = (aiohttp.ClientError, OSError, RuntimeError)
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


class Pool:
    """All connections to one endpoint, from when it is chosen until the transport fails over."""

    def __init__(
        self,
        endpoint: str,
        tls: ssl.SSLContext | None,
        config: HttpTransportConfig,
        handshakes: asyncio.Semaphore,
    ) -> None:
        self.endpoint = endpoint
        self.host = end_at(URL(endpoint).host or "", URL(endpoint).port)
        self.links = config.links
        self._server_name = config.server_name or None
        # aiohttp would send a header of the session to the proxy too.
        self._authorization = _authorization(config.token)
        self._connector = _Connector(handshakes, tls, config.keep_alive)
        self._session = self._connector.new_session(
            headers={"Accept-Encoding": "identity"},
            proxy=config.proxy or None,
            skip_auto_headers=("User-Agent", "Content-Type"),
            cookie_jar=aiohttp.DummyCookieJar(),
            max_field_size=65_536,  # Warnings have up to 4,096 characters of four bytes each.
        )
        self.streams: set[Stream] = set()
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

    async def web_socket(self, target: str, protocol: str) -> aiohttp.ClientWebSocketResponse:
        return await self._session.ws_connect(
            URL(self.endpoint + target, encoded=True),
            protocols=[protocol],
            headers=self._with_token({}),
            server_hostname=self._server_name,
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


class Stream:
    """A streamed response, which is read while the server is still writing it."""

    def __init__(self, server: Pool, response: aiohttp.ClientResponse) -> None:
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
        except BROKEN as error:
            raise self._broke(describe(error)) from error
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


class HasStatus(Protocol):
    @property
    def status(self) -> int: ...


type Finish[Answer] = Callable[[Pool, aiohttp.ClientResponse], Awaitable[Answer]]


async def read(server: Pool, response: aiohttp.ClientResponse) -> HttpResponse:
    async with response:
        if server.links.rules:
            await server.cross(server.host, HERE)
        return HttpResponse(response.status, _headers(response), await response.read())


async def open_stream(server: Pool, response: aiohttp.ClientResponse) -> Stream:
    try:
        if server.links.rules:
            await server.cross(server.host, HERE)
    except BaseException:
        response.close()
        raise
    return Stream(server, response)


def _headers(response: aiohttp.ClientResponse) -> dict[str, str]:
    headers = {name.lower(): value for name, value in response.headers.items()}
    if "warning" in headers:  # kube-apiserver sends each on a line of its own.
        headers["warning"] = ", ".join(response.headers.getall("Warning"))
    return headers


def _authorization(token: str) -> dict[str, str]:
    return {"Authorization": f"Bearer {token}"} if token else {}


def describe(error: BaseException) -> str:
    if isinstance(error, aiohttp.ClientHttpProxyError):  # Its own text has the proxy's password.
        return f"the proxy responded with status {error.status}"
    return str(error) or type(error).__name__
