"""A server is ready only while its store answers a linearizable read."""

import asyncio

import pytest

from podling.controlplane.apiserver.storage.interface import GetResult, Unavailable
from podling.controlplane.apiserver.storage.memory_storage import MemoryStorage
from tests.controlplane.apiserver.api import Api, running_api

pytestmark = pytest.mark.whole_api


class PartitionedStorage(MemoryStorage):
    """A member that has lost its peers: its watches stay open, and its reads hang."""

    def __init__(self) -> None:
        super().__init__()
        self.quorum = asyncio.Event()
        self.quorum.set()
        self.health_reads = 0

    async def get(self, key: bytes) -> GetResult:
        self.health_reads += key == b"/registry/health"
        await self.quorum.wait()
        return await super().get(key)


async def test_readyz_names_the_error_of_the_store(api: Api) -> None:
    for path in ("/readyz", "/healthz", "/readyz/etcd"):
        api.storage.fail_next(Unavailable("no leader"))
        reply = await api.get(path)
        assert reply.status == 500
        assert b": no leader" in reply.body
        assert (await api.get(path)).status == 200


@pytest.mark.ci
async def test_without_a_quorum_a_server_is_alive_but_not_ready() -> None:
    store = PartitionedStorage()
    async with running_api(store) as api:
        store.quorum.clear()
        store.health_reads = 0
        for path in ("/livez", "/readyz?exclude=etcd", "/readyz/ping", "/"):
            assert (await api.get(path)).status == 200
        assert store.health_reads == 0

        replies = await asyncio.gather(*(api.get("/readyz") for _ in range(20)))
        assert {reply.status for reply in replies} == {500}
        assert b"[-]etcd failed: the store did not answer within 2 s" in replies[0].body
        assert store.health_reads == 1, "concurrent probes share one read"

        store.quorum.set()
        assert (await api.get("/readyz")).status == 200
