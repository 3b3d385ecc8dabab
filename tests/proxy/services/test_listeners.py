"""Real connections through real listeners."""

import asyncio
import contextlib
import ctypes
import errno
import socket
import struct
from collections.abc import AsyncIterator
from dataclasses import replace
from ipaddress import ip_network

import pytest

from podling.proxy.services.listeners import Listeners
from podling.proxy.services.routing_table import Endpoint, Frontend, Route, Table
from tests.proxy.services.own_sockets import OwnSockets

TIMEOUT = 15
ADDRESS = "127.1.0.2"
"""No outgoing connection of this machine takes its ports, as it might those of 127.0.0.1."""


class Backend:
    """An endpoint: says its name, then echoes until the end of file, then says goodbye."""

    def __init__(self, name: str) -> None:
        self.name = name

    async def start(self) -> None:
        self.server = await asyncio.start_server(self._serve, "127.0.0.1", 0)
        self.endpoint = Endpoint(*self.server.sockets[0].getsockname())

    async def stop(self) -> None:
        self.server.close()
        await self.server.wait_closed()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(self.name.encode() + b"\n")
        try:
            while data := await reader.read(65536):
                writer.write(data)
                await writer.drain()
            writer.write(b"bye")
            await writer.drain()
        except ConnectionError:
            pass
        finally:
            await close(writer)


@pytest.fixture
async def backends() -> AsyncIterator[list[Backend]]:
    made = [Backend("a"), Backend("b")]
    for backend in made:
        await backend.start()
    yield made
    for backend in made:
        await backend.stop()


@pytest.fixture
async def listeners() -> AsyncIterator[Listeners]:
    made = Listeners(OwnSockets(), lambda *problem: pytest.fail(str(problem)))
    yield made
    await made.close()


@pytest.fixture
def frontend() -> Frontend:
    with socket.create_server((ADDRESS, 0)) as probe:
        return Frontend(*probe.getsockname())


def table(frontend: Frontend, *endpoints: Endpoint) -> Table:
    return {frontend: Route("default/web", "", endpoints, ())}


def refused() -> Endpoint:
    """Where nobody listens."""
    return Endpoint(ADDRESS, 1)


async def close(writer: asyncio.StreamWriter) -> None:
    writer.close()
    with contextlib.suppress(ConnectionError):
        await writer.wait_closed()


async def name_of_answering(frontend: Frontend) -> str:
    async with asyncio.timeout(TIMEOUT):
        reader, writer = await asyncio.open_connection(*frontend[:2])
        line = await reader.readline()
        await close(writer)
    return line.decode().strip()


async def test_connections_are_spread_over_the_endpoints(
    listeners: Listeners, backends: list[Backend], frontend: Frontend
) -> None:
    await listeners.apply(table(frontend, *(backend.endpoint for backend in backends)))
    assert [await name_of_answering(frontend) for _ in range(4)] == ["a", "b", "a", "b"]


async def test_a_dial_that_is_refused_goes_to_another_endpoint(
    listeners: Listeners, backends: list[Backend], frontend: Frontend
) -> None:
    await listeners.apply(table(frontend, refused(), backends[0].endpoint))
    assert [await name_of_answering(frontend) for _ in range(3)] == ["a", "a", "a"]


async def test_half_a_connection_may_end_before_the_other(
    listeners: Listeners, backends: list[Backend], frontend: Frontend
) -> None:
    await listeners.apply(table(frontend, backends[0].endpoint))
    async with asyncio.timeout(TIMEOUT):
        reader, writer = await asyncio.open_connection(*frontend[:2])
        writer.write(b"hello")
        writer.write_eof()
        assert await reader.read() == b"a\nhellobye"
        await close(writer)


@pytest.mark.slow
async def test_what_a_client_sends_at_once_is_never_lost(
    listeners: Listeners, backends: list[Backend], frontend: Frontend
) -> None:
    await listeners.apply(table(frontend, refused(), backends[0].endpoint))
    for _ in range(200):
        async with asyncio.timeout(TIMEOUT):
            reader, writer = await asyncio.open_connection(*frontend[:2])
            writer.write(b"hello")
            writer.write_eof()
            assert await reader.read() == b"a\nhellobye"
            await close(writer)


async def test_a_slow_reader_loses_nothing(
    listeners: Listeners, backends: list[Backend], frontend: Frontend
) -> None:
    payload = b"x" * 5_000_000
    await listeners.apply(table(frontend, backends[0].endpoint))
    async with asyncio.timeout(TIMEOUT * 2):
        reader, writer = await asyncio.open_connection(*frontend[:2])
        writer.write(payload)
        writer.write_eof()
        assert await reader.readline() == b"a\n"
        assert await reader.read() == payload + b"bye"
        await close(writer)


async def test_a_connection_is_refused_without_endpoints_and_reset_if_none_accepts(
    listeners: Listeners, frontend: Frontend
) -> None:
    await listeners.apply(table(frontend))
    with pytest.raises(ConnectionRefusedError):
        await asyncio.open_connection(*frontend[:2])
    await listeners.apply(table(frontend, refused()))
    async with asyncio.timeout(TIMEOUT):
        with socket.create_connection(frontend[:2]) as client, pytest.raises(ConnectionResetError):
            client.setblocking(False)
            await asyncio.get_running_loop().sock_recv(client, 1)


async def test_a_reset_by_the_client_reaches_the_endpoint(
    listeners: Listeners, frontend: Frontend
) -> None:
    lost = asyncio.Event()

    class Endless(asyncio.Protocol):
        def connection_lost(self, exc: Exception | None) -> None:
            lost.set()

    loop = asyncio.get_running_loop()
    server = await loop.create_server(Endless, "127.0.0.1", 0)
    await listeners.apply(table(frontend, Endpoint(*server.sockets[0].getsockname())))
    async with asyncio.timeout(TIMEOUT):
        _, writer = await asyncio.open_connection(*frontend[:2])
        writer.transport.abort()
        await lost.wait()
        await close(writer)
    server.close()
    await server.wait_closed()


async def test_a_removed_service_is_listened_for_no_more_but_connections_go_on(
    listeners: Listeners, backends: list[Backend], frontend: Frontend
) -> None:
    await listeners.apply(table(frontend, backends[0].endpoint))
    async with asyncio.timeout(TIMEOUT):
        reader, writer = await asyncio.open_connection(*frontend[:2])
        assert await reader.readline() == b"a\n"
        await listeners.apply({})
        with pytest.raises(ConnectionRefusedError):
            await asyncio.open_connection(*frontend[:2])
        writer.write(b"still here")
        writer.write_eof()
        assert await reader.read() == b"still herebye"
        await close(writer)


async def test_new_endpoints_take_over_without_a_new_listener(
    listeners: Listeners, backends: list[Backend], frontend: Frontend
) -> None:
    await listeners.apply(table(frontend, backends[0].endpoint))
    await listeners.apply(table(frontend, backends[1].endpoint))
    assert await name_of_answering(frontend) == "b"


def may_filter_tcp() -> bool:
    accept_all = ctypes.create_string_buffer(struct.pack("HBBI", 6, 0, 0, 0xFFFFFFFF))
    program, so_attach_filter = struct.pack("HP", 1, ctypes.addressof(accept_all)), 26
    with socket.socket() as trial, contextlib.suppress(PermissionError):
        trial.setsockopt(socket.SOL_SOCKET, so_attach_filter, program)
        return True
    return False


@pytest.mark.skipif(not may_filter_tcp(), reason="this kernel lets only root filter TCP sockets")
async def test_where_only_some_clients_have_endpoints_the_others_cannot_connect(
    listeners: Listeners, backends: list[Backend], frontend: Frontend
) -> None:
    """Otherwise the node would pass the TCP check of a load balancer."""
    for_all = Route("default/web", "", (backends[0].endpoint,), ())
    inside = (ip_network("10.0.0.0/8"), ip_network("127.0.0.0/16"))
    by_client = (
        *((each, for_all) for each in inside),
        (ip_network("0.0.0.0/0"), replace(for_all, ready=())),
    )
    await listeners.apply({frontend: replace(for_all, by_client=by_client)})
    with socket.socket() as outsider:
        outsider.bind((ADDRESS, 0))
        outsider.setblocking(False)
        outsider.connect_ex(frontend[:2])
        assert await name_of_answering(frontend) == "a"
        assert outsider.connect_ex(frontend[:2]) == errno.EALREADY
    await listeners.apply({frontend: for_all})
    async with asyncio.timeout(TIMEOUT):
        reader, writer = await asyncio.open_connection(*frontend[:2], local_addr=(ADDRESS, 0))
        assert await reader.readline() == b"a\n"
        await close(writer)


class Unprivileged(OwnSockets):
    """Like the kernel towards a user who may not bind below 1024."""

    async def listen(self, frontend: Frontend) -> socket.socket:
        if frontend.port < 1024:
            raise PermissionError(13, "Permission denied")
        return await super().listen(frontend)


async def test_a_port_that_needs_a_privilege_is_served_high_and_said(
    backends: list[Backend],
) -> None:
    said: list[str] = []
    listeners = Listeners(Unprivileged(), lambda service, reason, text: said.append(text))
    low, high = Frontend(ADDRESS, 81), Frontend(ADDRESS, 10081)
    await listeners.apply(table(low, backends[0].endpoint))
    assert said == [f"listening on {low} needs root; outside of pods, use {high}"]
    assert await name_of_answering(high) == "a"
    await listeners.close()


async def test_a_port_in_use_is_reported_once_and_served_when_it_is_free(
    backends: list[Backend], frontend: Frontend
) -> None:
    said: list[str] = []
    listeners = Listeners(OwnSockets(), lambda service, reason, text: said.append(reason))
    wanted = table(frontend, backends[0].endpoint)
    with socket.create_server(frontend[:2]):
        assert not await listeners.apply(wanted)
        assert not await listeners.apply(wanted)
    assert await listeners.apply(wanted)
    assert (said, await name_of_answering(frontend)) == (["ListenFailed"], "a")
    await listeners.close()
