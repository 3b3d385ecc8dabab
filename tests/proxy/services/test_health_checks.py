"""`healthCheckNodePort`, over real sockets."""

import asyncio
import contextlib

import pytest

from podling.aiokit.anonymous_peers import AnonymousLimits
from podling.proxy.services.health_checks import HealthChecks
from podling.proxy.services.routing_table import HealthCheck
from tests.ports import free_ports

HOST = "127.0.0.1"


async def test_silent_peers_make_room_for_a_load_balancer() -> None:
    limits, port = AnonymousLimits(connections_max=1), free_ports(1)[0]
    checks = HealthChecks(HOST, lambda *problem: pytest.fail(str(problem)), limits)
    assert await checks.apply({port: HealthCheck("default/web", 1)})
    async with asyncio.timeout(20):
        silent, unused = await asyncio.open_connection(HOST, port)
        reader, writer = await asyncio.open_connection(HOST, port)
        with contextlib.closing(unused), contextlib.closing(writer):
            writer.write(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n")
            assert (await reader.read()).startswith(b"HTTP/1.1 200")
            assert await silent.read() == b""
    assert await checks.apply({})
    with pytest.raises(ConnectionRefusedError):
        await asyncio.open_connection(HOST, port)
