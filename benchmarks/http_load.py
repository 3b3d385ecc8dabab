"""A minimal HTTP load generator, cheap enough that the API servers dominate the measurement.

Each connection has one request in flight at a time. Responses are counted, not parsed.
"""

import asyncio
import itertools
import ssl
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import cast

END_OF_EVENT = b"}\n"
ANSWER_SECONDS = 60.0


@dataclass(frozen=True)
class Endpoint:
    """The address of one API server, and the TLS context with the client's credentials."""

    host: str
    port: int
    context: ssl.SSLContext


@dataclass(frozen=True)
class Request:
    """One HTTP request, complete except for its Host header."""

    method: str
    path: str
    body: bytes = b""
    content_type: str = "application/json"

    def encode(self, host: str) -> bytes:
        return (
            f"{self.method} {self.path} HTTP/1.1\r\nHost: {host}\r\n"
            f"Content-Type: {self.content_type}\r\nContent-Length: {len(self.body)}\r\n\r\n"
        ).encode() + self.body


class Connection(asyncio.Protocol):
    """An HTTP/1.1 client connection that reads responses of any length, chunked or not."""

    def __init__(self, host: str) -> None:
        self._host = host
        self._transport = asyncio.Transport()
        self._answer: asyncio.Future[int] | None = None
        self._head = b""
        self._left: int | None = None
        """The number of body bytes still missing, or None if the body is chunked."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def connection_lost(self, exc: Exception | None) -> None:
        if self._answer is not None and not self._answer.done():
            self._answer.set_exception(exc or ConnectionError("the server closed the connection"))

    async def send(self, request: Request) -> None:
        """Send a request and wait for the whole response. Raises ValueError unless the status is
        2xx.
        """
        self._answer = asyncio.get_running_loop().create_future()
        self._head = b""
        self._transport.write(request.encode(self._host))
        async with asyncio.timeout(ANSWER_SECONDS):
            status = await self._answer
        if not 200 <= status < 300:
            raise ValueError(f"{request.method} {request.path} was answered with {status}")

    def data_received(self, data: bytes) -> None:
        if b"\r\n\r\n" not in self._head:
            self._head += data
            head, end, data = self._head.partition(b"\r\n\r\n")
            if not end:
                return
            self._left = _content_length(head)
        if self._left is not None:
            self._left -= len(data)
        if self._left == 0 or (self._left is None and data.endswith(b"0\r\n\r\n")):
            assert self._answer is not None
            self._answer.set_result(int(self._head[9:12]))

    def close(self) -> None:
        self._transport.abort()


def _content_length(head: bytes) -> int | None:
    for line in head.lower().split(b"\r\n"):
        if line.startswith(b"content-length:"):
            return int(line.partition(b":")[2])
    return None


class Watch(asyncio.Protocol):
    """Counts the events of one watch."""

    def __init__(self, request: bytes, state: int) -> None:
        """`state` is the number of initial events, which `seen` waits for first."""
        self._request = request
        self._wanted = state
        self._last = b""
        self._transport = asyncio.Transport()
        self.seen = asyncio.get_running_loop().create_future()
        """A future that is done once the number of events passed to `expect` has arrived."""

    def expect(self, events: int) -> None:
        self._wanted = events
        self.seen = asyncio.get_running_loop().create_future()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._transport.write(self._request)

    def data_received(self, data: bytes) -> None:
        self._wanted -= (self._last + data).count(END_OF_EVENT)
        self._last = data[-1:]
        if self._wanted <= 0 and not self.seen.done():
            self.seen.set_result(None)

    def close(self) -> None:
        self._transport.abort()


async def connect(endpoints: Sequence[Endpoint], count: int) -> list[Connection]:
    """Open `count` connections, spread evenly over the endpoints."""
    loop = asyncio.get_running_loop()
    found = []
    for endpoint in itertools.islice(itertools.cycle(endpoints), count):
        _, connection = await loop.create_connection(
            partial(Connection, endpoint.host), endpoint.host, endpoint.port, ssl=endpoint.context
        )
        found.append(connection)
    return found


async def watch(endpoints: Sequence[Endpoint], count: int, path: str, state: int) -> list[Watch]:
    """Open `count` watches, spread evenly over the endpoints, and wait for their `state` initial
    events.
    """
    loop = asyncio.get_running_loop()
    found = []
    for endpoint in itertools.islice(itertools.cycle(endpoints), count):
        request = f"GET {path} HTTP/1.1\r\nHost: {endpoint.host}\r\n\r\n".encode()
        _, one = await loop.create_connection(
            partial(Watch, request, state), endpoint.host, endpoint.port, ssl=endpoint.context
        )
        await one.seen
        found.append(one)
    return found


async def send_all(connections: Sequence[Connection], requests: Iterable[Request]) -> None:
    """Send all requests. Each connection takes the next one as soon as it has its response."""
    waiting = iter(requests)

    async def work(connection: Connection) -> None:
        for request in waiting:
            await connection.send(request)

    await asyncio.gather(*map(work, connections))
