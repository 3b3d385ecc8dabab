"""Connections from the listening socket to their first request: TLS handshakes and time-outs.

A handshake takes a millisecond or two of the event loop, so one is begun in each of its passes, and
the others wait in the kernel's backlog, where servers that share the listener find them, too. One
that was closed by its turn costs nothing more: a client that gets no answer for ten seconds
disconnects, and an overloaded server would else work for disconnected clients only.

Peers that have not sent a request yet are bounded in number. Of more, the oldest is given up: it
has had the most time, and the next client is served whatever others hold.
"""

import asyncio
import logging
import select
import socket
import ssl
from collections.abc import Callable
from dataclasses import dataclass

from podling.aiokit.tasks import OnDeath, TaskSet

log = logging.getLogger(__name__)

NEWCOMERS_MAX = 4096
"""Connections over which no request has come yet."""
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
        timeouts: PeerTimeouts,
        on_death: OnDeath | None = None,
    ) -> None:
        """`serve` makes the protocol that a connection is handed to. Without `context`: no TLS.

        `on_death` is called when it stops accepting.
        """
        self.begun = 0
        """Handshakes so far."""
        self._listener = listener
        self._context = context
        self._serve = serve
        self._timeouts = timeouts
        self._accepting = TaskSet("connections", on_death)
        self._connecting = TaskSet("connections")
        self._newcomers: dict[asyncio.Task[None], None] = {}
        """Connections without a request, in the order in which they were accepted."""
        self._heard: dict[asyncio.BaseProtocol, asyncio.Event] = {}
        """Set when the first request has come."""

    def start(self) -> None:
        self._accepting.spawn(self._accept(), name="accept")

    async def close(self) -> None:
        """Stop accepting, and drop connections without a request."""
        await self._accepting.close()
        await self._connecting.close()
        self._listener.close()

    def heard(self, protocol: asyncio.BaseProtocol) -> None:
        """A request has come over the connection."""
        if protocol in self._heard:
            self._heard[protocol].set()

    async def _accept(self) -> None:
        loop = asyncio.get_running_loop()
        while True:
            try:
                connection, _ = await loop.sock_accept(self._listener)
            except OSError as error:
                log.warning("no connection can be accepted: %s", error)
                self._give_up_oldest()
                await asyncio.sleep(PAUSE)
                continue
            if self._context is not None and has_left(connection):
                connection.close()
                continue
            if len(self._newcomers) >= NEWCOMERS_MAX:
                self._give_up_oldest()
            task = self._connecting.spawn(self._connect(connection), name="connect")
            self._newcomers[task] = None
            task.add_done_callback(lambda task: self._newcomers.pop(task, None))
            await asyncio.sleep(0)

    def _give_up_oldest(self) -> None:
        oldest = next(iter(self._newcomers), None)
        if oldest is not None:
            del self._newcomers[oldest]
            oldest.cancel()

    async def _connect(self, connection: socket.socket) -> None:
        """From the handshake to the first request; a client that does not send one is cut off."""
        self.begun += 1
        loop = asyncio.get_running_loop()
        limit = self._timeouts.first_request
        protocol = self._serve()
        # The first request may be there before this task goes on.
        heard = self._heard[protocol] = asyncio.Event()
        transport: asyncio.Transport | None = None
        try:
            async with asyncio.timeout(limit):
                transport, _ = await loop.connect_accepted_socket(
                    lambda: protocol,
                    connection,
                    ssl=self._context,
                    ssl_handshake_timeout=limit if self._context is not None else None,
                )
                await heard.wait()
        except (OSError, EOFError) as error:  # OSError is also what TLS and time-outs raise
            log.debug("a connection came to nothing: %r", error)
        finally:
            del self._heard[protocol]
            if transport is not None and not heard.is_set():
                transport.abort()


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
