"""Real datagrams through a relay."""

import asyncio
import socket
from collections.abc import AsyncIterator, Sequence
from contextlib import ExitStack, closing

import pytest

from podling.aiokit.addresses import listen
from podling.aiokit.relay.destinations import Address, Outbound
from podling.aiokit.relay.udp import FLOWS_MAX, UdpRelay

HOST = "127.1.0.5"


class Rig(list[Address]):
    """Two endpoints, offered in turn, which answer with their name and what they saw."""

    def __init__(self, stack: ExitStack) -> None:
        self._loop = asyncio.get_running_loop()
        for name in "ab":
            server = stack.enter_context(listen(HOST, 0, "UDP"))
            self._loop.add_reader(server, self._answer, server, name)
            stack.callback(self._loop.remove_reader, server)
            self.append(server.getsockname())
        self.flows = 0
        self.listener = listen(HOST, 0, "UDP")
        stack.enter_context(closing(UdpRelay(self.listener, self, Outbound(lambda *_: None))))

    def order(self, client: str, now: float) -> Sequence[Address]:
        return [self[self.flows % len(self)]]

    def connected(self, client: str, endpoint: Address, now: float) -> None:
        self.flows += 1

    async def ask(self, client: socket.socket, size: int = 1) -> str:
        client.connect(self.listener.getsockname())
        client.send(bytes(size))
        return (await asyncio.wait_for(self._loop.sock_recv(client, 100), 30)).decode()

    def _answer(self, server: socket.socket, name: str) -> None:
        data, source = server.recvfrom(65535)
        server.sendto(f"{name} {len(data)}".encode(), source)


@pytest.fixture
async def rig() -> AsyncIterator[Rig]:
    with ExitStack() as stack:
        yield Rig(stack)


async def test_a_flow_keeps_its_endpoint_until_that_is_withdrawn(rig: Rig) -> None:
    with listen(HOST, 0, "UDP") as one, listen(HOST, 0, "UDP") as other:
        for size in (0, 1, 65000):
            assert await rig.ask(one, size) == f"a {size}"
            assert await rig.ask(other, size) == f"b {size}"
        del rig[0]
        assert await rig.ask(one) == "b 1"


@pytest.mark.slow
async def test_among_too_many_flows_the_longest_silent_ends(rig: Rig) -> None:
    with listen(HOST, 0, "UDP") as busy, listen(HOST, 0, "UDP") as silent:
        await rig.ask(silent)
        for number in range(FLOWS_MAX):
            await rig.ask(busy)
            with listen(f"127.1.{100 + number // 256}.{number % 256}", 0, "UDP") as other:
                await rig.ask(other)
        assert rig.flows == FLOWS_MAX + 2
        await rig.ask(silent)
        assert rig.flows == FLOWS_MAX + 3
