"""Limits on relayed connections."""

import asyncio
import socket
from contextlib import AsyncExitStack, closing

import pytest

from podling.aiokit.addresses import listen
from podling.aiokit.relay.destinations import OneDestination, Outbound
from podling.aiokit.relay.relays import Relays
from podling.aiokit.relay.tcp import DIAL_SECONDS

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


@pytest.mark.slow
async def test_the_last_endpoint_is_waited_for_while_its_backlog_is_full() -> None:
    loop, relays = asyncio.get_running_loop(), Relays("test")
    async with asyncio.timeout(60), AsyncExitStack() as stack:
        stack.push_async_callback(relays.close)
        server, listener = stack.enter_context(listen(HOST, 0, "TCP")), listen(HOST, 0, "TCP")
        server.listen(0)
        stack.enter_context(socket.create_connection(server.getsockname()))
        endpoint, outbound = OneDestination(server.getsockname()), Outbound(lambda *_: None)
        stack.enter_context(closing(await relays.serve(listener, endpoint, outbound)))
        client = stack.enter_context(socket.create_connection(listener.getsockname()))
        client.setblocking(False)
        client.send(b"hello")
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(loop.sock_recv(client, 1), DIAL_SECONDS + 0.5)
        stack.enter_context((await loop.sock_accept(server))[0])
        relayed = stack.enter_context((await loop.sock_accept(server))[0])
        assert await loop.sock_recv(relayed, 5) == b"hello"
