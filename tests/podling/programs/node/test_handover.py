"""A node process that is being replaced finishes the requests that it has accepted."""

import asyncio
import contextlib
import socket
from ipaddress import IPv4Network

import pytest

from podling.aiokit.sockets import addresses
from podling.cluster.layout import Layout
from podling.launcher import node_handover
from podling.programs.node.handover import Handover
from tests.waiting import until

SERVICES = IPv4Network("127.0.77.0/24")


class Port:
    """A listener of the service proxy, which keeps the connections that it accepts."""

    def __init__(self, address, closing):
        self._listener = closing.enter_context(addresses.listen(address, 0, "TCP", shared=True))
        self._closing = closing
        self._accepted = {}
        loop = asyncio.get_running_loop()
        loop.add_reader(self._listener, self._accept)
        closing.callback(loop.remove_reader, self._listener)

    def _accept(self):
        connection, client = self._listener.accept()
        self._accepted[client] = self._closing.enter_context(connection)

    async def connect(self):
        """Return the proxy's end of a new connection, or None if the client has to wait."""
        client = self._closing.enter_context(socket.create_connection(self._listener.getsockname()))
        for _ in range(5):  # The event loop needs a few iterations to accept it.
            await asyncio.sleep(0)
        return self._accepted.get(client.getsockname())

    async def has_stopped_accepting(self):
        if connection := await self.connect():
            connection.close()
        return connection is None


@pytest.fixture
def layout(tmp_path):
    (tmp_path / "run").mkdir()
    return Layout(tmp_path)


async def test_a_request_from_outside_can_call_a_service_until_it_ends(layout, caplog):
    caplog.set_level("INFO")
    ended = asyncio.Event()
    handover = Handover(layout, "node-1", SERVICES, ended.set)
    giving = node_handover.giving("node-1")
    with contextlib.ExitStack() as closing:
        entrance, service = Port("127.0.0.1", closing), Port(str(SERVICES[1]), closing)
        early = await entrance.connect()
        await handover.start()
        await until((layout.root / layout.socket(giving)).exists)
        upgrade = closing.enter_context(socket.socket(socket.AF_UNIX))
        with layout.reach(giving) as path:
            upgrade.connect(path)
        await until(lambda: "connections to finish" in caplog.text)
        late = await entrance.connect()

        early.close()
        await until(entrance.has_stopped_accepting, pause=0.02)
        is_service_open = not await service.has_stopped_accepting()

        late.close()
        await ended.wait()
        await handover.stop()
        assert is_service_open
        assert await service.has_stopped_accepting()
