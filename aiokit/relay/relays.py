"""Owns relayed connections, which outlive the listener that accepted them."""

import asyncio
import logging
import resource
import socket
from typing import cast

from podling.aiokit.addresses import BACKLOG
from podling.aiokit.relay.destinations import Destinations, Outbound
from podling.aiokit.relay.tcp import ClientSide, reset
from podling.aiokit.relay.udp import UdpRelay
from podling.aiokit.tasks import TaskSet

log = logging.getLogger(__name__)

CONNECTIONS_MAX = 65536
KEEPALIVE_SECONDS = 300
"""Seconds of silence after which the kernel probes whether a client is still there."""

#: `close()` stops listening.
Serving = asyncio.Server | UdpRelay


class _Refusal(asyncio.Protocol):
    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        reset(cast(asyncio.Transport, transport))


class Relays:
    """All relayed connections of one component.

    The number of connections is limited so that a flood leaves the process most of its descriptors
    and leaves room for other listeners: each listener gets at most three quarters of the
    connections that the others are not using.
    """

    def __init__(self, owner: str, connections_max: int = CONNECTIONS_MAX) -> None:
        descriptors, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        self._connections_max = min(connections_max, descriptors // 5)  # Each takes two.
        self._clients: set[ClientSide] = set()
        self._idle = asyncio.Event()
        self._dials = TaskSet(owner)

    async def serve(
        self, listener: socket.socket, destinations: Destinations, outbound: Outbound
    ) -> Serving:
        """Relay the traffic of a non-blocking TCP or UDP listener. The result owns the listener."""
        if listener.type == socket.SOCK_DGRAM:
            return UdpRelay(listener, destinations, outbound)
        own: set[ClientSide] = set()
        address, warned = listener.getsockname(), False

        def ended(client: ClientSide) -> None:
            own.discard(client)
            self._ended(client)

        def accept() -> asyncio.Protocol:
            nonlocal warned
            if len(own) >= 3 * (self._connections_max - len(self._clients)):
                if not warned:
                    log.warning("%s has %d connections; resetting new ones", address, len(own))
                warned = True
                return _Refusal()
            client = ClientSide(destinations, outbound, self._dials, ended)
            own.add(client)
            self._clients.add(client)
            return client

        listener.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, KEEPALIVE_SECONDS)
        loop = asyncio.get_running_loop()
        return await loop.create_server(accept, sock=listener, backlog=BACKLOG)

    async def close(self) -> None:
        """Reset all open connections. Close the listeners before calling this."""
        for client in list(self._clients):
            client.abort()
        await self._dials.close()
        if self._clients:  # their transports close on the loop's next turns
            self._idle.clear()
            await self._idle.wait()

    def _ended(self, client: ClientSide) -> None:
        self._clients.discard(client)
        if not self._clients:
            self._idle.set()
