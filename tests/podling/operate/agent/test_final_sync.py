"""How a control-plane machine's agent requests the final sync for a machine that is stopping."""

from types import SimpleNamespace

import pytest

from podling.aiokit.system.ids import random_uuid
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.identity.credentials import MACHINE_UID
from podling.cluster.machines.machine_messages import FinalSync
from podling.cluster.machines.roster import Machine, Roster
from podling.diagnosis import local_volumes
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects.volume_state import Request, State
from podling.operate.agent import final_sync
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


async def requested(client):
    found = local_volumes.among((await client.list(VOLUME)).items)
    return [each.name for each in found if each.request is Request.FINAL_SYNC]


async def test_one_request_for_a_copy_at_shutdown_covers_all_volumes_that_share_a_pod(client):
    await add(client, volume(together=("pv-logs",)), volume("logs"), volume("off", is_copied=False))
    await add(client, volume("new", holder=""))
    progress = await final_sync.advance(client, "node-b", ())
    assert progress == FinalSync(
        ("pv-data",), ("shop/data", "shop/logs"), {"shop/new": "it has no copy"}
    )
    assert await final_sync.advance(client, "node-b", progress.asked) == progress
    assert await requested(client) == ["pv-data"]
    for name in "pv-data", "pv-logs":
        await change(client, name, state=State.COMPLETE)
    assert not (await final_sync.advance(client, "node-b", progress.asked)).pending


async def test_a_copy_at_shutdown_waits_for_a_running_move_and_is_not_repeated_after_a_failure(
    client,
):
    await add(client, volume(request=Request.MOVE))
    assert await final_sync.advance(client, "node-b", ()) == FinalSync((), ("shop/data",))
    await change(client, "pv-data", request=Request.NONE, failure="the move failed")
    asked = (await final_sync.advance(client, "node-b", ())).asked
    await change(client, "pv-data", request=Request.NONE, failure="a is full")
    assert await final_sync.advance(client, "node-b", asked) == FinalSync(
        asked, (), {"shop/data": "a is full"}
    )
    assert not await requested(client)


async def test_a_machine_can_request_a_copy_at_shutdown_only_for_its_own_volumes(client):
    await add(client, volume(), volume("other", "node-c"))
    monitor = SimpleNamespace(roster=Roster(7, (Machine("c", "", "uid-c", "node"),)))
    reporter = SimpleNamespace(client=client, monitor=monitor)
    with pytest.raises(PermissionError):
        await final_sync.answer(reporter, {f"{MACHINE_UID}uid-b"}, b"{}")
    await final_sync.answer(reporter, {f"{MACHINE_UID}uid-c"}, b"{}")
    assert await requested(client) == ["pv-other"]
