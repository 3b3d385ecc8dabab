"""The socket on which the machine agent has the node try the pods' paths to the other nodes.

The client sends nothing. The response is a `NodeReport` in JSON.
"""

import asyncio
import contextlib
from pathlib import Path

import msgspec

from podling.aiokit.sockets.unix_server import UnixServer
from podling.cluster.machines.machine_messages import NodeReport
from podling.node.network.peers.peer_network import PeerNetwork
from podling.traffic.ports import low_ports
from podling.traffic.ports.taken_ports import TakenPorts


class PathServer(UnixServer):
    """The component that serves that socket."""

    name = "path-server"

    def __init__(self, path: Path, peers: PeerNetwork, taken: TakenPorts) -> None:
        super().__init__(path)
        self._peers = peers
        self._taken = taken

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer):
            has_low_ports = not low_ports.is_denied(80)
            report = NodeReport(await self._peers.check(), self._taken.current(), has_low_ports)
            if not writer.is_closing():
                writer.write(msgspec.json.encode(report))
