"""What HTTP connections may take of a server until their peers have authenticated.

They are bounded in number, and in the bytes that they have sent together. Of more, the oldest is
given up: it has had the most time, and the next client is served whatever others hold.

Every byte counts for as long as its connection is anonymous. Only the HTTP library knows which it
still holds, as an unfinished head, a pipelined request, an unread body or an answer to one of them.
What TLS holds, up to 400 KiB for a hostile handshake, is bounded by number and time only.
Once a peer has authenticated, its bytes no longer pass through here.
"""

import asyncio
import resource
from collections.abc import Callable
from typing import cast

from aiohttp import StreamReader, web

CONNECTIONS_MAX = 4096
"""Or half of the files that the process may open, if that is less."""
BYTES_MAX = 32 << 20
"""Of all connections together."""
HEAD_MAX = 1 << 20
"""Bytes of a request's line and headers; kube-apiserver's figure."""


class AnonymousPeers:
    """The anonymous connections of one server, on however many listeners."""

    def __init__(self) -> None:
        self._peers: dict[asyncio.BaseProtocol, AnonymousPeer] = {}
        """By the server's protocol, in the order in which they were accepted."""
        self.bytes = 0
        """What they count for together."""

    def __len__(self) -> int:
        return len(self._peers)

    def add(self, protocol: asyncio.Protocol, cancel: Callable[[], object]) -> "AnonymousPeer":
        """What stands in for `protocol` on a new connection; `cancel` ends its handshake."""
        files, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        if len(self._peers) >= min(CONNECTIONS_MAX, files // 2):
            self.give_up_oldest()
        peer = self._peers[protocol] = AnonymousPeer(self, protocol, cancel)
        return peer

    def requested(self, request: web.BaseRequest) -> None:
        """The head of a request has come. From now on, idleness is for the server to judge."""
        if peer := self._peers.get(request.protocol):
            peer.requested(request.content)

    def authenticated(self, request: web.BaseRequest) -> None:
        """Lift the bounds from the connection of this request."""
        if peer := self._peers.get(request.protocol):
            peer.step_aside()

    def give_up_oldest(self) -> None:
        if self._peers:
            next(iter(self._peers.values())).abort()

    def charge(self, peer: "AnonymousPeer", size: int) -> None:
        """Count `size` more bytes for `peer`, which may itself be given up for that."""
        if peer.protocol not in self._peers:
            return
        peer.bytes += size
        self.bytes += size
        while self.bytes > BYTES_MAX:
            next(each for each in self._peers.values() if each.bytes).abort()

    def discard(self, peer: "AnonymousPeer") -> None:
        if self._peers.pop(peer.protocol, None):
            self.bytes -= peer.bytes


class AnonymousPeer(asyncio.Protocol):
    """Stands between a transport and the server's protocol, and counts what passes."""

    def __init__(
        self, peers: AnonymousPeers, protocol: asyncio.Protocol, cancel: Callable[[], object]
    ) -> None:
        self.protocol = protocol
        self.bytes = 0
        self.heard = asyncio.Event()
        """Set when the first request has come, or the connection has ended."""
        self._peers = peers
        self._cancel = cancel
        self._transport: asyncio.Transport | None = None
        self._head = 0
        """Bytes since the last request's end."""
        self._body: StreamReader | None = None
        """Of the last request."""

    def requested(self, body: StreamReader) -> None:
        self._head, self._body = 0, body
        self.heard.set()

    def step_aside(self) -> None:
        self._peers.discard(self)
        self.heard.set()
        if self._transport is not None and not self._transport.is_closing():
            self._transport.set_protocol(self.protocol)

    def abort(self) -> None:
        self._peers.discard(self)
        if self._transport is None:
            self._cancel()
        else:
            self._transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self.protocol.connection_made(transport)

    def data_received(self, data: bytes) -> None:
        assert self._transport is not None
        if self._body is None or self._body.is_eof():
            self._head += len(data)
        self.protocol.data_received(data)
        # The library stops reading when it has much of a body whose request is yet to be served.
        if self._head > HEAD_MAX and self._transport.is_reading():
            self.abort()
        self._peers.charge(self, len(data))

    def eof_received(self) -> bool | None:
        return self.protocol.eof_received()

    def pause_writing(self) -> None:
        assert self._transport is not None
        self.protocol.pause_writing()
        # Not now: this is called from within a write, which does not expect an abort.
        unsent = self._transport.get_write_buffer_size()
        asyncio.get_running_loop().call_soon(self._peers.charge, self, unsent)

    def resume_writing(self) -> None:
        self.protocol.resume_writing()

    def connection_lost(self, exc: Exception | None) -> None:
        self._peers.discard(self)
        self.heard.set()
        self.protocol.connection_lost(exc)
