"""The local API address of a machine leads to a replica that serves."""

import asyncio
import socket
from contextlib import AsyncExitStack, closing

from podling.kube.replicas.choice import Pace
from podling.kube.replicas.finder import ReplicaFinder
from podling.operate.agent.forwarder import Forwarder
from tests.waiting import until

OWN = ("127.1.0.81", 6443)
OTHER = ("127.1.0.82", 6443)


async def test_clients_leave_a_replica_that_fails_or_is_removed_and_prefer_the_nearest():
    serving = {OWN, OTHER}

    async def probe(server):
        return server in serving

    def greet(_, writer):
        stack.enter_context(closing(writer)).write(writer.get_extra_info("sockname")[0].encode())

    async def connect(expected):
        reader, writer = await asyncio.open_connection("127.1.0.80", port)
        stack.callback(writer.close)
        assert await reader.read(99) == expected[0].encode()
        return reader

    async with asyncio.timeout(30), AsyncExitStack() as stack:
        listener = socket.create_server(("127.1.0.80", 0))
        port = listener.getsockname()[1]
        for host, _ in serving:
            stack.callback((await asyncio.start_server(greet, host, port)).close)
        finder = ReplicaFinder([OWN, OTHER], Pace(0.01, 0.01, 0.02, 0.01), probe)
        stack.push_async_callback(finder.close)
        forwarder = Forwarder(listener, finder)
        await forwarder.start()
        stack.push_async_callback(forwarder.stop)

        first = await connect(OWN)
        serving.remove(OWN)
        finder.check(OWN)
        assert await first.read() == b""
        second = await connect(OTHER)
        serving.add(OWN)
        await until(lambda: not finder.choice.avoided(), "the replica to recover")
        await connect(OWN)
        assert not second.at_eof()
        finder.set_replicas([OWN])
        assert await second.read() == b""
