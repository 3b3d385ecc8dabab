"""The API server in memory passes the contract suite, and its faults do what they say."""

import itertools
from collections.abc import AsyncIterator

import pytest

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.objects.errors import Expired
from podling.tools.simulate.api_server import MemoryApiServer
from tests.contract.api import ApiContract, config_map, watching


@pytest.fixture
async def server() -> AsyncIterator[MemoryApiServer]:
    numbers = itertools.count()
    async with MemoryApiServer(lambda: 1_000_000.5, lambda: f"id-{next(numbers):05}") as made:
        yield made


@pytest.fixture
def client(server: MemoryApiServer) -> Client:
    return Client(server, user_agent="test")


class TestMemoryApiServer(ApiContract):
    pass


async def test_a_server_that_is_down_refuses_connections(
    server: MemoryApiServer, client: Client
) -> None:
    server.down = True
    with pytest.raises(TransportError):
        await client.list(kinds.CONFIG_MAP)


async def test_watches_are_broken_on_purpose(server: MemoryApiServer, client: Client) -> None:
    async with watching(client, "1") as reader:
        server.break_watches()
        with pytest.raises(TransportError):
            await reader.next()
    assert server.watches == 0


async def test_no_watch_reaches_behind_a_compaction(
    server: MemoryApiServer, client: Client
) -> None:
    start = (await client.list(kinds.CONFIG_MAP)).resource_version
    await client.create(kinds.CONFIG_MAP, config_map())
    await client.list(kinds.CONFIG_MAP)
    server.compact()
    with pytest.raises(Expired):
        async with watching(client, start) as reader:
            await reader.next()
