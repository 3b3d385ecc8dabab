"""How a replica's agent asks for complete copies in the name of a machine that stops."""

from types import SimpleNamespace

import pytest

from podling.aiokit.system.ids import random_uuid
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.identity.credentials import MACHINE_UID
from podling.cluster.machines.machine_messages import Rest
from podling.cluster.machines.roster import Machine, Roster
from podling.diagnosis import local_volumes
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects.volume_placement import Request, State
from podling.operate.agent import rests
from tests.lean_api import LeanApiServer
from tests.podling.diagnosis.placed_volumes import changed, volume

VOLUME = kinds.PERSISTENT_VOLUME


@pytest.fixture
async def client():
    async with LeanApiServer(system_wall_clock, random_uuid) as server:
        yield Client(server, user_agent="test")


async def add(client, *volumes):
    for each in volumes:
        await client.create(VOLUME, each)


async def change(client, name, **record):
    await client.update(VOLUME, changed(await client.get(VOLUME, name), **record))


async def resting(client):
    found = local_volumes.among((await client.list(VOLUME)).items)
    return [each.name for each in found if each.request is Request.REST]


async def test_one_request_covers_the_volumes_that_are_used_together(client):
    await add(client, volume(together=("pv-logs",)), volume("logs"), volume("off", is_copied=False))
    await add(client, volume("new", holder=""))
    rest = await rests.advance(client, "node-b", ())
    assert rest == Rest(("pv-data",), ("shop/data", "shop/logs"), {"shop/new": "it has no copy"})
    assert await rests.advance(client, "node-b", rest.asked) == rest
    assert await resting(client) == ["pv-data"]
    for name in "pv-data", "pv-logs":
        await change(client, name, state=State.COMPLETE)
    assert not (await rests.advance(client, "node-b", rest.asked)).pending


async def test_a_move_ends_first_and_a_failed_request_is_not_repeated(client):
    await add(client, volume(request=Request.MOVE))
    assert await rests.advance(client, "node-b", ()) == Rest((), ("shop/data",))
    await change(client, "pv-data", request=Request.NONE, failure="the move failed")
    asked = (await rests.advance(client, "node-b", ())).asked
    await change(client, "pv-data", request=Request.NONE, failure="a is full")
    assert await rests.advance(client, "node-b", asked) == Rest(
        asked, (), {"shop/data": "a is full"}
    )
    assert not await resting(client)


async def test_a_machine_reaches_only_its_own_volumes(client):
    await add(client, volume(), volume("other", "node-c"))
    monitor = SimpleNamespace(roster=Roster(7, (Machine("c", "", "uid-c", "node"),)))
    reporter = SimpleNamespace(client=client, monitor=monitor)
    with pytest.raises(PermissionError):
        await rests.answer(reporter, {f"{MACHINE_UID}uid-b"}, b"{}")
    await rests.answer(reporter, {f"{MACHINE_UID}uid-c"}, b"{}")
    assert await resting(client) == ["pv-other"]
