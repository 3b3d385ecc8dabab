"""The socket on which the machine agent has the node try the pods' paths to the other nodes.

The client sends nothing. The response is a JSON object with the problem of each peer, or "".
"""

import asyncio
import contextlib
import json
from pathlib import Path

from podling.aiokit.tasks import TaskSet, contain
from podling.node.network.peers.peer_network import PeerNetwork


class PathServer:
    """The component that serves that socket."""

    name = "path-server"

    def __init__(self, path: Path, peers: PeerNetwork) -> None:
        self._path = path
        self._peers = peers
        self._tasks = TaskSet(self.name, contain)
        self._server: asyncio.Server | None = None

    async def start(self) -> None:
        self._path.unlink(missing_ok=True)
        self._server = await asyncio.start_unix_server(self._accept, str(self._path))

    async def stop(self) -> None:
        if self._server is not None:
            self._server.close()
        await self._tasks.close()

    def _accept(self, _: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._tasks.spawn(self._serve(writer), name="client")

    async def _serve(self, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer):
            problems = await self._peers.check()
            if not writer.is_closing():
                writer.write(json.dumps(problems).encode())
