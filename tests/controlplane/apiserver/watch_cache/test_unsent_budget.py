"""Watches and lists whose clients lag share one budget of unsent bytes."""

import asyncio
from collections.abc import AsyncIterator

import orjson
import pytest

from podling.controlplane.apiserver.api_core_config import ApiCoreConfig
from podling.controlplane.apiserver.users import MASTERS, NODES, User
from tests.controlplane.apiserver.api import CONFIG_MAPS, Api, MemorySink, config_map, running_api
from tests.waiting import until

EVENT_BYTES = 100_000


class TricklingSink(MemorySink):
    """A peer that has read one more byte whenever the server looks."""

    read = 0

    @property
    def buffered(self) -> int:
        self.read += 1
        return max(len(self.data) - self.read, 0)


@pytest.fixture
async def api() -> AsyncIterator[Api]:
    """A server with room for four and a half events."""
    config = ApiCoreConfig(
        podling_version="t",
        service_range="127.9.0.0/18",
        stalled_watches_bytes=EVENT_BYTES * 9 // 2,
        stalled_watches_period=0.001,
    )
    async with running_api(config=config) as running:
        yield running


async def create(api: Api, name: str, size: str = "large") -> None:
    made = config_map(name, {"k": "v" * EVENT_BYTES})
    made["metadata"]["labels"] = {"size": size}
    await api.create(CONFIG_MAPS, made)


async def unread(api: Api, query: str = "") -> MemorySink:
    sink = MemorySink()
    sink.full = True
    await api.watch(f"{CONFIG_MAPS}?resourceVersion={await api.reached()}{query}", sink)
    await asyncio.sleep(0)
    return sink


async def test_the_largest_holder_is_cut_off_and_the_others_stay(api: Api) -> None:
    small, large = await unread(api, "&labelSelector=size=small"), await unread(api)
    await create(api, "a", "small")
    for name in "bcd":
        await create(api, name)
    await until(lambda: large.aborted, "the largest holder is cut off")
    assert not small.aborted


async def test_a_component_of_the_cluster_is_cut_off_last(api: Api) -> None:
    user = await unread(api, "&labelSelector=size=small")
    admin, api.user = api.user, User("system:node:n1", (NODES, MASTERS))
    node = await unread(api)
    api.user = admin
    await create(api, "a", "small")
    for name in "bcd":
        await create(api, name)
    await until(lambda: user.aborted, "the user's watch is cut off")
    assert not node.aborted


async def test_a_client_that_trickles_is_cut_off_and_one_that_keeps_up_is_not(api: Api) -> None:
    trickling, reading = TricklingSink(), MemorySink()
    for sink in trickling, reading:
        await api.watch(f"{CONFIG_MAPS}?resourceVersion={await api.reached()}", sink)
    for name in "abcde":
        await create(api, name)
    await until(lambda: trickling.aborted, "the client that trickles is cut off")
    assert len(await reading.lines(5)) == 5
    assert not reading.aborted


async def test_unread_initial_events_count(api: Api) -> None:
    for name in "abc":
        await create(api, name)
    starting = [MemorySink() for _ in range(3)]
    for sink in starting:
        sink.full = True
        await api.watch(CONFIG_MAPS, sink)
    await until(lambda: sum(sink.aborted for sink in starting) == 2, "only one has room")


async def listing(api: Api, sink: MemorySink, **headers: str) -> None:
    response = await api.core.handler.handle(api.request("GET", CONFIG_MAPS, **headers))
    assert response.stream is not None
    await response.stream(sink)


async def test_unread_lists_are_cut_off_and_one_that_has_room_gets_everything(api: Api) -> None:
    for number in range(12):
        await create(api, f"c{number}", size="small")
    api.core.watches.budget.bytes_max = 7 * EVENT_BYTES  # A list begins with six objects.
    sinks = [MemorySink() for _ in range(3)]
    async with asyncio.TaskGroup() as tasks:
        for sink in sinks:
            sink.full = True
            tasks.create_task(listing(api, sink))
        await until(lambda: sum(sink.aborted for sink in sinks) == 2, "only one has room")
        (slow,) = (sink for sink in sinks if not sink.aborted)
        slow.full = False
        slow.write(b"")
    assert len(orjson.loads(slow.data)["items"]) == 12
    assert all(len(sink.data) < EVENT_BYTES for sink in sinks if sink.aborted)
