"""HTTP connections that are upgraded to another protocol (RFC 9110, section 7.8).

    client --upgrade--> server A --the same upgrade--> server B
           <---101----           <--------101---------
           <============ bytes, passed on by A ======>

`accept` takes a connection over from aiohttp's server, `request` asks another server for one, and
`relay` joins two. WebSocket and SPDY pass alike, since no intermediary reads them.
"""

import asyncio
import ssl
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from http import HTTPStatus
from urllib.parse import urlsplit

from aiohttp import web

from podling.aiokit.links import HERE, INTACT, Links
from podling.aiokit.tasks import TaskSet

HEAD_SECONDS = 30.0
"""Seconds to wait for the other server's response to an upgrade request."""
REFUSAL_MAX = 64 << 10
"""Most bytes to read from the body of a response that refuses the upgrade."""
PIECE = 64 << 10

HOP_HEADERS = ("upgrade", "connection")
PASSED_HEADERS = (
    *HOP_HEADERS,
    "sec-websocket-key",
    "sec-websocket-version",
    "sec-websocket-protocol",
    "sec-websocket-accept",
    "x-stream-protocol-version",
)
"""The headers, in lower case, that an intermediary forwards between the two ends of an upgrade."""


class UpgradeError(Exception):
    """The other server cannot be reached, or does not speak HTTP."""


@dataclass(frozen=True, slots=True)
class Connection:
    """The reader and writer of one connection, which has a single owner."""

    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter
    links: Links = INTACT
    peer: str = HERE
    """The other end in `links`, whose faults `relay` obeys for its second connection."""


@dataclass(frozen=True, slots=True)
class Upgrade:
    """The other server's response to an upgrade request. The caller must close the connection."""

    status: int
    connection: Connection
    headers: Mapping[str, str] = field(default_factory=dict)
    """The response headers that are in PASSED_HEADERS, in lower case."""
    body: str = ""
    """The response body if the upgrade was refused, that is, for any status but 101."""

    @property
    def accepted(self) -> bool:
        return self.status == HTTPStatus.SWITCHING_PROTOCOLS


def is_upgrade(headers: Mapping[str, str]) -> bool:
    """Whether a request asks for a protocol upgrade. The header names must be in lower case."""
    words = {word.strip().lower() for word in headers.get("connection", "").split(",")}
    return "upgrade" in words and bool(headers.get("upgrade"))


def passed(headers: Mapping[str, str]) -> dict[str, str]:
    """Return the headers that are in PASSED_HEADERS, joining the repeated ones that Go clients
    send.
    """
    found: dict[str, str] = {}
    for name, value in headers.items():
        lower = name.lower()
        if lower in PASSED_HEADERS:
            found[lower] = f"{found[lower]}, {value}" if lower in found else value
    return found


async def request(
    method: str,
    url: str,
    headers: Mapping[str, str],
    context: ssl.SSLContext | None = None,
    server_name: str | None = None,
) -> Upgrade:
    """Ask a server to upgrade a new connection; `url` is percent-encoded. Raises UpgradeError.

    `server_name` is the name that the server's certificate must have, if not the URL's host.
    """
    parts = urlsplit(url)
    target = f"{parts.path}?{parts.query}" if parts.query else parts.path
    lines = [f"{method} {target} HTTP/1.1", f"Host: {parts.netloc}"]
    lines += [f"{name}: {value}" for name, value in headers.items()]
    lines += ["Content-Length: 0"] * (method != "GET")
    try:
        async with asyncio.timeout(HEAD_SECONDS):
            reader, writer = await asyncio.open_connection(
                parts.hostname, parts.port, ssl=context, server_hostname=server_name
            )
            connection = Connection(reader, writer)
            try:
                writer.write("\r\n".join((*lines, "", "")).encode())
                return await _answer(connection)
            except BaseException:
                writer.close()
                raise
    except TimeoutError:
        raise UpgradeError(f"no answer within {HEAD_SECONDS:g} s") from None
    except (OSError, EOFError, ValueError, asyncio.LimitOverrunError) as error:
        raise UpgradeError(str(error) or type(error).__name__) from error


async def accept(request: web.BaseRequest, headers: Mapping[str, str]) -> Connection:
    """Respond 101 with these headers, and take the connection over from aiohttp.

    The handler must return `Finished` when it is done with the connection. Raises ConnectionError
    if the client is gone.
    """
    transport = request.transport
    if transport is None:
        raise ConnectionResetError("the client is gone")
    reader = asyncio.StreamReader(limit=PIECE)
    loop = asyncio.get_running_loop()
    protocol = _TakenOver(reader, loop, transport.get_protocol())
    protocol.connection_made(transport)
    transport.set_protocol(protocol)
    writer = asyncio.StreamWriter(transport, protocol, reader, loop)
    lines = ["HTTP/1.1 101 Switching Protocols"]
    lines += [f"{name}: {value}" for name, value in headers.items()]
    writer.write("\r\n".join((*lines, "", "")).encode())
    return Connection(reader, writer)


class _TakenOver(asyncio.StreamReaderProtocol):
    """The protocol of a connection taken from aiohttp. It tells aiohttp when the connection ends,
    so that aiohttp forgets it and cancels its handler.
    """

    def __init__(
        self,
        reader: asyncio.StreamReader,
        loop: asyncio.AbstractEventLoop,
        before: asyncio.BaseProtocol,
    ) -> None:
        super().__init__(reader, loop=loop)
        self._before = before

    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        self._before.connection_lost(exc)


class Finished(web.StreamResponse):
    """The response that a handler returns after taking over its connection. It writes nothing."""

    def __init__(self) -> None:
        super().__init__(status=HTTPStatus.SWITCHING_PROTOCOLS)
        self.force_close()

    async def prepare(self, request: web.BaseRequest) -> None:
        return None

    async def write_eof(self, data: bytes = b"") -> None:
        return None


async def relay(one: Connection, other: Connection) -> None:
    """Copy bytes in both directions until either connection ends, then close both."""
    to_other = partial(other.links.cross, HERE, other.peer)
    from_other = partial(other.links.cross, other.peer, HERE)
    try:
        async with TaskSet("relay") as copies:
            there = copies.spawn(_copy(one.reader, other.writer, to_other), name="there")
            back = copies.spawn(_copy(other.reader, one.writer, from_other), name="back")
            await asyncio.wait((there, back), return_when=asyncio.FIRST_COMPLETED)
    finally:
        one.writer.close()
        other.writer.close()


async def _copy(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, cross: Callable[[], Awaitable[None]]
) -> None:
    """Copy bytes until the end of file, or until either connection breaks."""
    try:
        while piece := await reader.read(PIECE):
            await cross()
            await send(writer, piece)
    except OSError:
        return


async def _answer(connection: Connection) -> Upgrade:
    reader = connection.reader
    head = (await reader.readuntil(b"\r\n\r\n")).decode("latin-1")
    first, *lines = head.split("\r\n")
    status = int(first.split(" ", 2)[1])
    fields = {}
    for line in lines:
        name, _, value = line.partition(":")
        fields[name.strip().lower()] = value.strip()
    if status == HTTPStatus.SWITCHING_PROTOCOLS:
        return Upgrade(status, connection, passed(fields))
    size = min(int(fields.get("content-length", REFUSAL_MAX)), REFUSAL_MAX)
    try:
        body = await reader.readexactly(size)
    except asyncio.IncompleteReadError as error:
        body = error.partial
    return Upgrade(status, connection, {}, body.decode(errors="replace").strip())


async def send(writer: asyncio.StreamWriter, data: bytes) -> None:
    """Write and drain. Raises OSError if the peer is gone, where uvloop raises RuntimeError."""
    if writer.is_closing():
        raise ConnectionResetError("the connection is closed")
    writer.write(data)
    await writer.drain()
