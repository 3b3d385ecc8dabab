"""Relays one TCP connection between a client and an endpoint.

Nothing is read from the client until an endpoint has accepted, so that a failed dial can be retried
on the next endpoint without losing data. After that, each side's bytes are written to the other as
they arrive. If one side stops reading, reading from the other is paused (backpressure, using the
transports' own limits). An end of file is forwarded and leaves the other direction open. A reset on
one side aborts the other, or half-closed sockets would pile up.
"""

import asyncio
import contextlib
import errno
import socket
import struct
from collections.abc import Callable
from typing import cast

from podling.aiokit.low_ports import actual_port
from podling.aiokit.relay.destinations import Address, Destinations, Outbound
from podling.aiokit.tasks import TaskSet

DIAL_SECONDS = 2.0
"""Seconds that an endpoint may take to accept before the next one is tried."""
LAST_DIAL_SECONDS = 32.0
"""Dial timeout for the last endpoint. It is longer because a server with a full backlog answers a
retransmitted SYN.
"""
KEEPALIVE = ((socket.TCP_KEEPIDLE, 15), (socket.TCP_KEEPINTVL, 5), (socket.TCP_KEEPCNT, 6))
"""TCP keepalive options that end an idle connection to a lost machine after 45 s, which is when
that machine's pods are replaced.
"""

RESET_ON_CLOSE = struct.pack("ii", 1, 0)
"""SO_LINGER value that makes close send RST, so that a truncated response does not look
complete.
"""


def reset(transport: asyncio.Transport) -> None:
    """End the connection with RST rather than FIN."""
    connection = transport.get_extra_info("socket")
    if connection is not None:
        with contextlib.suppress(OSError):  # It is closed already.
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET_ON_CLOSE)
    transport.abort()


def keep_alive(transport: asyncio.Transport) -> None:
    """Turn on TCP keepalive: a lost machine sends no reset, and the client's own keepalive probes
    only reach the relay.
    """
    with contextlib.suppress(OSError):  # It is closed already.
        connection = transport.get_extra_info("socket")
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for option, value in KEEPALIVE:
            connection.setsockopt(socket.IPPROTO_TCP, option, value)


async def dial(
    protocol: asyncio.Protocol,
    endpoint: Address,
    source: socket.socket | None,
    seconds: float = LAST_DIAL_SECONDS,
) -> None:
    """Connect `protocol` to `endpoint`, from `source` if given. Raises OSError, also on timeout."""
    loop = asyncio.get_running_loop()
    host, port = endpoint[0], actual_port(*endpoint)
    async with asyncio.timeout(seconds):
        if source is None:
            await loop.create_connection(lambda: protocol, host, port)
            return
        with contextlib.ExitStack() as undo:
            undo.enter_context(source).setblocking(False)
            await loop.sock_connect(source, (host, port))
            undo.pop_all()
        await loop.create_connection(lambda: protocol, sock=source)


class _Side(asyncio.Protocol):
    """One of the two connections of a relay."""

    peer: "_Side | None" = None
    transport: asyncio.Transport | None = None
    _ended = False
    """Whether this side has sent an end of file."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)

    def data_received(self, data: bytes) -> None:
        peer = self.peer
        if peer is not None and peer.transport is not None:
            peer.transport.write(data)

    def eof_received(self) -> bool:
        self._ended = True
        peer = self.peer
        if peer is None or peer.transport is None:
            return False
        if peer.transport.can_write_eof():
            peer.transport.write_eof()
        return not peer._ended  # False closes this side: both have ended

    def pause_writing(self) -> None:
        if self.peer is not None and self.peer.transport is not None:
            self.peer.transport.pause_reading()

    def resume_writing(self) -> None:
        if self.peer is not None and self.peer.transport is not None:
            self.peer.transport.resume_reading()

    def connection_lost(self, exc: Exception | None) -> None:
        peer, self.peer, self.transport = self.peer, None, None
        if peer is None or peer.transport is None:
            return
        if exc is not None or not self._ended:
            reset(peer.transport)
        else:
            peer.transport.close()  # what is buffered still goes out


class ClientSide(_Side):
    """A client's connection to a frontend; it dials an endpoint as soon as it is made."""

    def __init__(
        self,
        destinations: Destinations,
        outbound: Outbound,
        dials: TaskSet,
        ended: "Callable[[ClientSide], None]",
    ) -> None:
        self._destinations = destinations
        self._outbound = outbound
        self._dials = dials
        self._ended_callback = ended
        self._dial: asyncio.Task[None] | None = None
        self._early = bytearray()
        """Bytes received before an endpoint was connected; uvloop may read once despite the
        pause.
        """

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        assert self.transport is not None
        self.transport.pause_reading()
        client = transport.get_extra_info("peername")
        if client is None:  # reset before it was accepted
            self.transport.abort()
        else:
            called = transport.get_extra_info("sockname")[0]
            self._dial = self._dials.spawn(self._connect(client[0], called), name="dial")

    def data_received(self, data: bytes) -> None:
        if self.peer is None and self.transport is not None:
            self._early += data
            self.transport.pause_reading()
        else:
            super().data_received(data)

    def eof_received(self) -> bool:
        if self.peer is None:
            self._ended = True
            return True
        return super().eof_received()

    def connection_lost(self, exc: Exception | None) -> None:
        if self._dial is not None:
            self._dial.cancel()
        super().connection_lost(exc)
        self._ended_callback(self)

    def abort(self) -> None:
        if self.transport is not None:
            reset(self.transport)

    async def _connect(self, client: str, called: str) -> None:
        loop = asyncio.get_running_loop()
        endpoints = self._destinations.order(client, loop.time())
        for endpoint in endpoints:
            seconds = LAST_DIAL_SECONDS if endpoint == endpoints[-1] else DIAL_SECONDS
            if await self._try(client, called, endpoint, seconds):
                self._destinations.connected(client, endpoint, loop.time())
                return
        self.abort()

    async def _try(self, client: str, called: str, endpoint: Address, seconds: float) -> bool:
        upstream = _Side()
        upstream.peer = self
        try:
            source = self._outbound.source(socket.SOCK_STREAM, client, called, endpoint[0])
            await dial(upstream, self._outbound.address(endpoint, "TCP"), source, seconds)
        except OSError as error:
            if isinstance(error, TimeoutError) or error.errno == errno.EHOSTUNREACH:
                self._destinations.timed_out(endpoint, asyncio.get_running_loop().time())
            upstream.peer = None
            return False
        if self.transport is None:  # the client has gone meanwhile
            if upstream.transport is not None:
                upstream.transport.abort()
            return True
        if upstream.transport is not None and not endpoint[0].startswith("127."):
            keep_alive(upstream.transport)
        self._join(upstream)
        return True

    def _join(self, upstream: _Side) -> None:
        self.peer = upstream
        assert self.transport is not None
        if upstream.transport is not None:
            upstream.transport.write(bytes(self._early))
            if self._ended:
                upstream.transport.write_eof()
        self._early.clear()
        self.transport.resume_reading()
