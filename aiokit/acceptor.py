"""Connections from the listening socket to their first request: TLS handshakes and time-outs.

A handshake takes a millisecond or two of the event loop, so one is begun in each of its passes, and
the others wait in the kernel's backlog, where servers that share the listener find them, too. One
that was closed by its turn costs nothing more: a client that gets no answer for ten seconds
disconnects, and an overloaded server would else work for disconnected clients only.

Until a peer has authenticated, `anonymous_peers` bounds what it may take.
"""

import asyncio
import logging
import select
import socket
import ssl
from collections.abc import Callable
from dataclasses import dataclass

from podling.aiokit.anonymous_peers import AnonymousPeers
from podling.aiokit.tasks import OnDeath, TaskSet

log = logging.getLogger(__name__)

PAUSE = 0.1
"""Seconds until it is tried again when no connection can be accepted, for want of files mostly."""


@dataclass(frozen=True, slots=True)
class PeerTimeouts:
    """Seconds that a peer may take, which it does not need unless it is dead or hostile."""

    first_request: float = 32.0
    """For the handshake and the first request's head; kube-apiserver's figure."""
    body: float = 10.0
    """Without another byte of a request's body."""


class Acceptor:
    """Accepts from one listening socket, which it owns, until it is closed."""

    def __init__(
        self,
        listener: socket.socket,
        context: ssl.SSLContext | None,
        serve: Callable[[], asyncio.Protocol],
        anonymous: AnonymousPeers,
        timeouts: PeerTimeouts | None = None,
        on_death: OnDeath | None = None,
    ) -> None:
        """`serve` makes the protocol that a connection is handed to. Without `context`: no TLS.

        The server tells `anonymous` of requests. `on_death` is called when it stops accepting.
        """
        self.begun = 0
        """Handshakes so far."""
        self._listener = listener
        self._context = context
        self._serve = serve
        self._anonymous = anonymous
        self._timeouts = timeouts or PeerTimeouts()
        self._accepting = TaskSet("connections", on_death)
        self._connecting = TaskSet("connections")

    def start(self) -> None:
        self._accepting.spawn(self._accept(), name="accept")

    async def close(self) -> None:
        """Stop accepting, and drop connections without a request."""
        await self._accepting.close()
        await self._connecting.close()
        self._listener.close()

    async def _accept(self) -> None:
        loop = asyncio.get_running_loop()
        while True:
            try:
                connection, _ = await loop.sock_accept(self._listener)
            except OSError as error:
                log.warning("no connection can be accepted: %s", error)
                self._anonymous.give_up_oldest()
                await asyncio.sleep(PAUSE)
                continue
            if self._context is not None and has_left(connection):
                connection.close()
                continue
            self._connecting.spawn(self._connect(connection), name="connect")
            await asyncio.sleep(0)

    async def _connect(self, connection: socket.socket) -> None:
        """From the handshake to the first request; a client that does not send one is cut off."""
        self.begun += 1
        loop = asyncio.get_running_loop()
        limit = self._timeouts.first_request
        task = asyncio.current_task()
        assert task is not None
        peer = self._anonymous.add(self._serve(), task.cancel)
        try:
            async with asyncio.timeout(limit):
                await loop.connect_accepted_socket(
                    lambda: peer,
                    connection,
                    ssl=self._context,
                    ssl_handshake_timeout=limit if self._context is not None else None,
                )
                await peer.heard.wait()
        except (OSError, EOFError) as error:  # OSError is also what TLS and time-outs raise
            log.debug("a connection came to nothing: %r", error)
        finally:
            if not peer.heard.is_set():
                peer.abort()


def has_left(connection: socket.socket) -> bool:
    """Whether the peer has closed its end, though what it sent before may not have been read."""
    poller = select.poll()
    poller.register(connection, select.POLLRDHUP)
    return bool(poller.poll(0))


def listen(address: str, port: int, backlog: int) -> socket.socket:
    """Raises OSError, which names the address."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    listener = socket.socket(family, socket.SOCK_STREAM)
    try:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind((address, port))
        listener.listen(backlog)
    except OSError as error:
        listener.close()
        raise OSError(
            error.errno, f"cannot listen on {address}:{port}: {error.strerror}"
        ) from error
    listener.setblocking(False)
    return listener
