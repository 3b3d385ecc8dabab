"""Owns relayed connections, which outlive the listener that accepted them."""

import asyncio
import errno
import logging
import resource
import socket
from collections.abc import Callable
from functools import partial
from ipaddress import ip_address
from typing import Protocol

from podling.traffic.relay.connection import Connection, Shared
from podling.traffic.relay.destinations import Destinations, OnDial, Outbound
from podling.traffic.relay.lost_peers import LostPeers
from podling.traffic.relay.pipe import Pipe
from podling.traffic.relay.poller import Poller
from podling.traffic.relay.tcp import reset_on_close
from podling.traffic.relay.udp import UdpRelay

log = logging.getLogger(__name__)

CONNECTIONS_MAX = 65536
KEEPALIVE_SECONDS = 300
"""Seconds of silence after which the kernel probes whether a client is still there."""
ACCEPTS_MAX = 16
"""Most connections accepted from one listener in one iteration of the event loop."""
EXHAUSTED_SECONDS = 1.0
"""Seconds for which a listener rests when the process has no descriptors or memory left."""

OnClient = Callable[[socket.socket, str], None]
"""Takes over an accepted socket, given the client's address."""


class Acceptor:
    """Accepts from a non-blocking TCP listener until `close`, which closes the socket."""

    def __init__(self, listener: socket.socket, on_client: OnClient) -> None:
        self._listener = listener
        self._kind = int(listener.family), int(listener.type), listener.proto
        self._on_client = on_client
        self._loop = asyncio.get_running_loop()
        self._rest: asyncio.TimerHandle | None = None
        self._watch()

    def close(self) -> None:
        if self._rest is not None:
            self._rest.cancel()
        if self._listener.fileno() >= 0:
            self._loop.remove_reader(self._listener)
            self._listener.close()

    def _watch(self) -> None:
        self._loop.add_reader(self._listener, self._accept)

    def _accept(self) -> None:
        for _ in range(ACCEPTS_MAX):
            try:
                # `accept` makes enums of the family and the type each time, which is slow.
                descriptor, address = self._listener._accept()  # type: ignore[attr-defined]
            except OSError as error:
                if error.errno not in (errno.EAGAIN, errno.ECONNABORTED):
                    # The listener stays readable, so trying again at once would use a whole CPU.
                    log.warning("%s cannot accept: %s", self._listener.getsockname(), error)
                    self._loop.remove_reader(self._listener)
                    self._rest = self._loop.call_later(EXHAUSTED_SECONDS, self._watch)
                return
            self._on_client(socket.socket(*self._kind, descriptor), address[0])


#: `close()` stops listening.
Serving = Acceptor | UdpRelay


class Relay(Protocol):
    """Connects an accepted client, whose address is `source`, to an endpoint."""

    def __call__(
        self, client: socket.socket, source: str, on_dial: OnDial | None = None
    ) -> None: ...


class Relays:
    """All relayed connections of one component.

    The number of connections is limited so that a flood leaves the process most of its descriptors
    and leaves room for other listeners: each listener gets at most three quarters of the
    connections that the others are not using.
    """

    def __init__(self, owner: str, connections_max: int = CONNECTIONS_MAX) -> None:
        descriptors, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        self._owner = owner
        self.connections_max = min(connections_max, descriptors // 5)  # Each takes two.
        self.connections: set[Connection] = set()
        self._means: tuple[Poller, Pipe, LostPeers] | None = None
        """Opened for the first TCP listener."""

    async def serve(
        self,
        listener: socket.socket,
        destinations: Destinations,
        outbound: Outbound,
        detour: Callable[[Relay, socket.socket, str], None] | None = None,
        connections: set[Connection] | None = None,
        *,
        on_full: Callable[[int], None] = lambda _: None,
    ) -> Serving:
        """Relay the traffic of a non-blocking TCP or UDP listener. The result owns the listener.

        `detour` gets each TCP connection first, after the function that relays it. The
        listener's open connections are kept in `connections`. `on_full` is given their number
        whenever a new one is reset at the limit.
        """
        if listener.type == socket.SOCK_DGRAM:
            return UdpRelay(listener, destinations, outbound)
        own = set() if connections is None else connections
        address, warned = listener.getsockname(), False
        only_address = "" if ip_address(address[0]).is_unspecified else address[0]

        def ended(connection: Connection) -> None:
            own.discard(connection)
            self.connections.discard(connection)

        def accepted(client: socket.socket, source: str, on_dial: OnDial | None = None) -> None:
            nonlocal warned
            if len(own) >= 3 * (self.connections_max - len(self.connections)):
                if not warned:
                    text = "%s: %s has %d connections; resetting new ones"
                    log.warning(text, self._owner, address, len(own))
                warned = True
                reset_on_close(client)
                client.close()
                on_full(len(own))
                return
            called = only_address or client.getsockname()[0]
            connection = Connection(shared, client, source, called, on_dial)
            own.add(connection)
            self.connections.add(connection)
            connection.start()

        self._means = self._means or (Poller(), Pipe(), LostPeers())
        shared = Shared(asyncio.get_running_loop(), *self._means, destinations, outbound, ended)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, KEEPALIVE_SECONDS)
        return Acceptor(listener, accepted if detour is None else partial(detour, accepted))

    async def close(self) -> None:
        """Reset all open connections. Close the listeners before calling this."""
        for connection in list(self.connections):
            connection.end(False)
        for each in self._means or ():
            each.close()
        self._means = None
