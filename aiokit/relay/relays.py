"""Owns relayed connections, which outlive the listener that accepted them."""

import asyncio
import socket

from podling.aiokit.addresses import BACKLOG
from podling.aiokit.relay.destinations import Destinations, SourceSockets
from podling.aiokit.relay.tcp import ClientSide
from podling.aiokit.relay.udp import UdpRelay
from podling.aiokit.tasks import TaskSet

#: `close()` stops listening.
Serving = asyncio.Server | UdpRelay


class Relays:
    """Those of one component."""

    def __init__(self, owner: str) -> None:
        self._clients: set[ClientSide] = set()
        self._idle = asyncio.Event()
        self._dials = TaskSet(owner)

    async def serve(
        self, listener: socket.socket, destinations: Destinations, sources: SourceSockets
    ) -> Serving:
        """Relay what arrives at a non-blocking TCP or UDP listener, which the result owns."""
        if listener.type == socket.SOCK_DGRAM:
            return UdpRelay(listener, destinations, sources)

        def accept() -> ClientSide:
            client = ClientSide(destinations, sources, self._dials, self._ended)
            self._clients.add(client)
            return client

        loop = asyncio.get_running_loop()
        return await loop.create_server(accept, sock=listener, backlog=BACKLOG)

    async def close(self) -> None:
        """Reset the connections that are under way. Close the listeners first."""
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
