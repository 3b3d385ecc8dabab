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

This suits any server and any client. A node must leave a replica that has lost its quorum before a
request times out, so it uses `podling.kube.replicas`.
"""

import asyncio
import logging
import ssl
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Final

import aiohttp

from podling.aiokit.concurrency.tasks import TaskSet, contain
from podling.kube.client.connections import (
    BROKEN,
    UNSENT,
    Finish,
    HasStatus,
    Pool,
    Stream,
    describe,
    open_stream,
    read,
)
from podling.kube.client.connections import HttpTransportConfig as HttpTransportConfig
from podling.kube.client.transport import HttpRequest, HttpResponse, TransportError

log = logging.getLogger(__name__)

PROBE: Final = HttpRequest("GET", "/livez", headers={"Accept": "*/*"})

CONNECT_SHARE: Final = 0.8
"""The share of a request's timeout that may be spent on connecting."""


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
        self._server: Pool | None = None
        self._connect_timeout = self._config.connect_timeout
        self._handshakes = asyncio.Semaphore(self._config.handshakes)
        self._requests = asyncio.Semaphore(self._config.max_requests)
        self._complained: set[str] = set()
        """Endpoints whose failure has been logged since they last responded."""
        #: Servers that we failed over from and whose connections are being aborted.
        self._left: set[Pool] = set()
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
            return await self._deliver(request, timeout, read)

    async def stream(self, request: HttpRequest, *, timeout: float) -> Stream:
        stream = await self._deliver(request, timeout, open_stream)
        if self._prober is None or self._prober.done():
            self._prober = self._tasks.keep(self._probe, name="probe")
        return stream

    @asynccontextmanager
    async def web_socket(
        self, target: str, protocol: str, *, timeout: float
    ) -> AsyncIterator[aiohttp.ClientWebSocketResponse]:
        """Open a WebSocket at `target`, an encoded path with its query.

        It cannot resume elsewhere, so a failover does not abort it.
        """
        server = self._open(self._chosen)
        try:
            try:
                async with asyncio.timeout(timeout):
                    socket = await server.web_socket(target, protocol)
            except BROKEN as error:
                raise TransportError(f"GET {target}: {describe(error)}") from error
            yield socket
        finally:
            await server.close()

    async def close(self) -> None:
        self._closed = True
        await self._tasks.close()
        if self._server is not None:
            self._left.add(self._server)
            self._server.abort_streams("closed")
            self._server = None
        while self._left:
            await self._left.pop().close()

    async def _deliver[Answer: HasStatus](
        self, request: HttpRequest, timeout: float, finish: Finish[Answer]
    ) -> Answer:
        first = self._current()
        server = first
        failure = ""
        busy = False
        start = asyncio.get_running_loop().time()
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
                    except BROKEN as error:
                        failure = f"{server.endpoint}: {describe(error)}"
                        busy = self._is_busy(server, error, began)
                        if busy:
                            continue
                        if isinstance(error, UNSENT):
                            self._leave(server, describe(error))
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
            # A server is not to blame if another one has used up much of the time.
            if not busy and (server is first or began - start < timeout / 10):
                self._leave(server, f"no answer within {timeout:g} s")
        raise TransportError(f"{request.method} {request.path}: {failure}")

    async def _compare[Answer: HasStatus](
        self, server: Pool, request: HttpRequest, answer: Answer, finish: Finish[Answer]
    ) -> Answer:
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

    async def _ask_other[Answer: HasStatus](
        self, server: Pool, step: int, request: HttpRequest, finish: Finish[Answer]
    ) -> Answer | None:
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
        except (TimeoutError, *BROKEN):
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
                await self._deliver(PROBE, self._config.probe_timeout, read)
            except TransportError as error:
                # The failed request has already triggered the failover, if one was needed.
                log.info("API server did not answer a probe: %s", error)

    def _current(self) -> Pool:
        if self._closed:
            raise TransportError("the transport is closed")
        if self._server is None:
            self._server = self._open(self._chosen)
        return self._server

    def _open(self, chosen: int) -> Pool:
        return Pool(self._endpoints[chosen], self._tls, self._config, self._handshakes)

    def _is_busy(self, server: Pool, error: Exception, began: float) -> bool:
        """Whether `server` is alive but too busy to accept a connection. Doubles the connect
        timeout.
        """
        if server is not self._server or not isinstance(error, aiohttp.ConnectionTimeoutError):
            return False
        cap = self._config.connect_timeout_cap
        patient = self._connect_timeout < cap
        self._connect_timeout = min(2 * self._connect_timeout, cap)
        return patient and server.heard > began

    def _leave(self, server: Pool, why: str) -> None:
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

    async def _discard(self, server: Pool) -> None:
        await server.close()
        self._left.discard(server)
