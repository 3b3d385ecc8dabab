"""The limit on relayed connections."""

import asyncio
import socket
from contextlib import AsyncExitStack, closing

import pytest

from podling.aiokit.addresses import listen
from podling.aiokit.relay.destinations import OneDestination, Outbound
from podling.aiokit.relay.relays import Relays

HOST = "127.1.0.6"


async def test_a_flood_of_one_listener_leaves_room_for_another() -> None:
    loop, relays = asyncio.get_running_loop(), Relays("test", connections_max=4)
    async with asyncio.timeout(60), AsyncExitStack() as stack:
        stack.push_async_callback(relays.close)
        server = stack.enter_context(listen(HOST, 0, "TCP"))
        flooded, other = listen(HOST, 0, "TCP"), listen(HOST, 0, "TCP")
        for listener in (flooded, other):
            endpoint, outbound = OneDestination(server.getsockname()), Outbound(lambda *_: None)
            stack.enter_context(closing(await relays.serve(listener, endpoint, outbound)))

        def connect(listener: socket.socket) -> socket.socket:
            return stack.enter_context(socket.create_connection(listener.getsockname()))

        for _ in range(3):
            connect(flooded)
            stack.enter_context((await loop.sock_accept(server))[0])
        surplus = connect(flooded)
        surplus.setblocking(False)
        with pytest.raises(ConnectionResetError):
            await loop.sock_recv(surplus, 1)
        connect(other)
        stack.enter_context((await loop.sock_accept(server))[0])
