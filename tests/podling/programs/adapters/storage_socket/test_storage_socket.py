"""A store in another process passes the suite of all stores, and says when it is gone."""

import asyncio
import random
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from podling.controlplane.apiserver.storage.interface import (
    OutcomeUnknown,
    Storage,
    TooLarge,
    Unavailable,
)
from podling.controlplane.store.store_server import StoreServer
from podling.programs.adapters.storage_socket import messages
from podling.programs.adapters.storage_socket.messages import PART_BYTES
from podling.programs.adapters.storage_socket.storage_client import StorageClient, StoreGone
from podling.programs.adapters.storage_socket.storage_server import Service, StorageServer
from podling.programs.store.embedded_storage import EmbeddedStorage
from tests.contract.storage import StorageContract
from tests.controlplane.store.members import Members
from tests.waiting import until


class Link:
    """A member with its socket, and API servers' ends of it."""

    def __init__(self, path: Path, server: StoreServer) -> None:
        self._path = path
        store = server.store
        service = Service(EmbeddedStorage(store), store.status, lambda: b"etcd_x 1\n")
        self.server = StorageServer(path, service)
        self.deaths: list[BaseException] = []
        self._clients: list[StorageClient] = []

    async def client(self, timeout: float = 30.0) -> StorageClient:
        client = StorageClient(
            str(self._path),
            random.Random(1),
            lambda _, error: self.deaths.append(error),
            timeout=timeout,
        )
        await client.start()
        self._clients.append(client)
        return client

    async def close(self) -> None:
        for client in self._clients:
            await client.stop()
        await self.server.stop()


@pytest.fixture
async def link(tmp_path: Path) -> AsyncIterator[Link]:
    members = Members(tmp_path)
    (server,) = await members.start(1)
    link = Link(tmp_path / "store.sock", server)
    yield link
    await link.close()
    await members.stop(server)


class TestOverASocket(StorageContract):
    @pytest.fixture
    async def storage(self, link: Link) -> Storage:
        await link.server.start()
        return await link.client()


async def test_a_long_list_comes_in_parts_and_is_whole(link: Link) -> None:
    await link.server.start()
    client = await link.client()
    value = b"x" * (PART_BYTES // 3)
    keys = [f"k{number:02}".encode() for number in range(10)]
    for key in keys:
        await client.put(key, value, expected_revision=0)
    found = await client.list(b"k", b"l")
    assert [(kv.key, kv.value) for kv in found.kvs] == [(key, value) for key in keys]
    assert (found.total, found.revision) == (10, found.kvs[-1].mod_revision)


async def test_calls_wait_until_the_store_listens(link: Link) -> None:
    client = await link.client()
    async with asyncio.TaskGroup() as tasks:
        reading = tasks.create_task(client.get(b"a"))
        tasks.create_task(link.server.start())
    assert reading.result().kv is None


async def test_a_refusal_keeps_its_kind(link: Link) -> None:
    await link.server.start()
    client = await link.client()
    with pytest.raises(TooLarge, match="request is too large"):
        await client.put(b"a", b"x" * 2_000_000, expected_revision=0)


async def test_status_and_metrics_are_the_stores(link: Link) -> None:
    await link.server.start()
    client = await link.client()
    status = await client.status()
    assert status.replica.is_leader
    assert status.revision == (await client.get(b"a")).revision
    assert await client.metrics() == b"etcd_x 1\n"


async def test_a_store_that_goes_away_ends_its_api_server(link: Link) -> None:
    await link.server.start()
    client = await link.client()
    watch = await client.watch(b"a", b"b", after_revision=1)
    await link.server.stop()
    with pytest.raises(Unavailable):
        async for _ in watch:
            pass
    await watch.close()
    with pytest.raises(Unavailable):
        await client.put(b"a", b"", expected_revision=0)
    await until(lambda: link.deaths, "the death of the store to be noticed")
    assert [type(death) for death in link.deaths] == [StoreGone]


@asynccontextmanager
async def strange_store(path: Path, reads: int) -> AsyncIterator[StorageClient]:
    """A client of something that reads this many bytes (-1: all), answers nothing and hangs up."""
    ended = asyncio.Queue[None]()
    begun = 0

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal begun
        begun += 1
        await reader.read(reads)
        writer.close()
        ended.put_nowait(None)

    async with await asyncio.start_unix_server(answer, path):
        client = StorageClient(str(path), random.Random(1), lambda *_: None, timeout=0.05)
        await client.start()
        yield client
        await client.stop()
        for _ in range(begun):
            await ended.get()


async def test_a_write_without_an_answer_may_have_happened(tmp_path: Path) -> None:
    async with strange_store(tmp_path / "dies.sock", 1) as client:
        with pytest.raises(OutcomeUnknown, match="went away"):
            await client.put(b"a", b"", expected_revision=0)


async def test_a_store_that_hangs_fails_what_is_asked_of_it(tmp_path: Path) -> None:
    async with strange_store(tmp_path / "hangs.sock", -1) as client:
        with pytest.raises(Unavailable, match="did not answer"):
            await client.get(b"a")
        with pytest.raises(OutcomeUnknown, match="did not answer"):
            await client.put(b"a", b"", expected_revision=0)
        with pytest.raises(Unavailable, match="did not answer"):
            await client.watch(b"a", b"b", after_revision=1)


async def test_who_speaks_another_protocol_is_cut_off(link: Link, tmp_path: Path) -> None:
    await link.server.start()
    reader, writer = await asyncio.open_unix_connection(str(tmp_path / "store.sock"))
    writer.write(b"GET / HTTP/1.1\r\n" + b"\0" * 100)
    writer.write(b"\xff" * 3)
    writer.write_eof()
    assert await reader.read() == b""
    writer.close()
    client = await link.client()
    assert (await client.get(b"a")).kv is None


async def test_a_client_of_another_version_is_told_so(link: Link, tmp_path: Path) -> None:
    await link.server.start()
    reader, writer = await asyncio.open_unix_connection(str(tmp_path / "store.sock"))
    writer.write(messages.frame(1, messages.Kind.HELLO, messages.encode([messages.VERSION + 1])))
    assert b"another version of Podling" in await reader.read()
    writer.close()
