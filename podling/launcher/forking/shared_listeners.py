"""Service listeners that the fork server shares among the proxies of all nodes on this machine.

A cluster IP is an address of this machine, so each of its ports can be bound only once. All proxies
accept from that one socket, so killing or pausing one of them does not affect new connections. For
UDP each proxy has its own socket (SO_REUSEPORT), because all datagrams of a flow must reach the
same proxy.
"""

import asyncio
import contextlib
import json
import mmap
import os
import socket
from pathlib import Path
from typing import Any

from podling.aiokit import addresses
from podling.aiokit.relay.destinations import PortMap, SourceSockets
from podling.node import rootless
from podling.proxy.services.balancer import AFFINITY_BYTES, Affinities
from podling.proxy.services.routing_table import Frontend

ANSWER_MAX = 4096
TIMEOUT = 60.0
"""Timeout of a request to the fork server in seconds, long enough for a busy machine."""


class SharedListeners:
    """Implements `ProxySockets` by asking the fork server at `path`. See `fork_server` for the
    protocol.
    """

    def __init__(self, path: Path, sources: SourceSockets) -> None:
        self._path = path
        self._sources = sources
        self.ports: PortMap = {}
        self.affinities = Affinities(_shared_memory(path.with_name("affinities"), AFFINITY_BYTES))

    def source_socket(self, kind: int, client: str, endpoint: str) -> socket.socket | None:
        return self._sources(kind, client, endpoint)

    async def listen(self, frontend: Frontend) -> socket.socket:
        """Return the listening socket for `frontend`. Raises OSError with the errno of the failed
        bind.
        """
        if frontend.protocol == "UDP":
            return addresses.listen(*frontend, shared=True)
        try:
            answer, descriptors = await self._request("listen", frontend)
        except (FileNotFoundError, ConnectionRefusedError):  # There is no fork server.
            return addresses.listen(*frontend, shared=True)
        if "error" in answer:
            raise OSError(answer.get("errno", 0), answer["error"])
        listener = socket.socket(fileno=descriptors[0])
        listener.setblocking(False)
        return listener

    async def release(self, frontend: Frontend) -> None:
        if frontend.protocol == "TCP":
            with contextlib.suppress(OSError):
                await self._request("release", frontend)

    async def _request(
        self, operation: str, frontend: Frontend
    ) -> tuple[dict[str, Any], list[int]]:
        request = {"op": operation, "address": frontend.address, "port": frontend.port}
        loop = asyncio.get_running_loop()
        with socket.socket(socket.AF_UNIX) as connection:
            connection.setblocking(False)
            async with asyncio.timeout(TIMEOUT):
                await loop.sock_connect(connection, str(self._path))
                _send(connection, json.dumps(request).encode() + b"\n", frontend)
                await _readable(connection)
            data, descriptors, _, _ = socket.recv_fds(connection, ANSWER_MAX, 1)
        answer: dict[str, Any] = json.loads(data or b'{"error": "the fork server gave no answer"}')
        return answer, descriptors


def _send(connection: socket.socket, line: bytes, frontend: Frontend) -> None:
    """Send a request, which is too short to block a new connection."""
    if rootless.is_active():  # The fork server may be in another network than this process.
        with socket.socket(addresses.family_of(frontend.address)) as unbound:
            socket.send_fds(connection, [line], [unbound.fileno()])
    else:
        connection.sendall(line)


def _shared_memory(path: Path, size: int) -> memoryview:
    """Map `path` as shared memory.

    Falls back to private memory if the disk is full, because writing to a mapped hole would raise
    SIGBUS.
    """
    try:
        with path.open("a+b") as file:
            os.posix_fallocate(file.fileno(), 0, size)
            return memoryview(mmap.mmap(file.fileno(), size))
    except OSError:
        return memoryview(bytearray(size))


async def _readable(connection: socket.socket) -> None:
    loop = asyncio.get_running_loop()
    ready = asyncio.Event()
    loop.add_reader(connection, ready.set)
    try:
        await ready.wait()
    finally:
        loop.remove_reader(connection)
