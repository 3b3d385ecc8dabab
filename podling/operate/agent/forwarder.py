"""Forwards each connection on the local API address to a replica that is serving.

Only bytes are copied, and TLS ends at the API server. Connections to a replica that has stopped
serving are reset once another one serves, so that watches reconnect instead of going silent.
"""

import asyncio
import contextlib
import socket

from podling.aiokit.concurrency.tasks import TaskSet, contain
from podling.kube.replicas.choice import Server
from podling.kube.replicas.finder import ReplicaFinder

DIAL_SECONDS = 2.0
CHUNK_BYTES = 256 * 1024


class Forwarder:
    """The component that accepts connections on `listener` and relays them to the same port of a
    replica.
    """

    def __init__(self, listener: socket.socket, finder: ReplicaFinder) -> None:
        self._listener = listener
        self._port = listener.getsockname()[1]
        self.name = f"forwarder/{self._port}"
        self._choice = finder.choice
        self._tasks = TaskSet(self.name, contain)
        self._server: asyncio.Server | None = None
        self._relays: dict[asyncio.StreamWriter, Server] = {}
        """The replica that each client connection is relayed to."""
        finder.followers.append(self._fail_over)

    async def start(self) -> None:
        self._server = await asyncio.start_server(self._accept, sock=self._listener)

    async def stop(self) -> None:
        if self._server is not None:
            self._server.close()
        await self._tasks.close()

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._tasks.spawn(self._forward(reader, writer), name="connection")

    async def _forward(self, reader: asyncio.StreamReader, client: asyncio.StreamWriter) -> None:
        with contextlib.closing(client):
            for replica in self._choice.ranked():
                try:
                    async with asyncio.timeout(DIAL_SECONDS):
                        answers, server = await asyncio.open_connection(replica[0], self._port)
                except OSError:
                    continue
                self._relays[client] = replica
                try:
                    await asyncio.gather(_copy(reader, server), _copy(answers, client))
                finally:
                    del self._relays[client]
                return

    def _fail_over(self) -> None:
        abandoned = self._choice.abandoned()
        for client, replica in tuple(self._relays.items()):
            if replica in abandoned or replica not in self._choice.replicas:
                client.transport.abort()


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Copy bytes in one direction, then close both: HTTP over TLS has no half-closed
    connections.
    """
    with contextlib.closing(writer), contextlib.suppress(OSError):
        while (data := await reader.read(CHUNK_BYTES)) and not writer.is_closing():
            writer.write(data)
            await writer.drain()
