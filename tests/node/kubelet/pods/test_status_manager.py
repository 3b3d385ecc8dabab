"""What reaches the API server and when, whatever else is written there at the same time."""

import asyncio
import contextlib
from random import Random

import pytest

from podling.kube import kinds
from podling.kube.objects import meta
from podling.node.kubelet.pods.status_manager import StatusManager, patch_of
from tests.node.kubelet.builders import pod
from tests.node.kubelet.virtual_node import ApiWire, assert_backs_off, on_virtual_node

FAILED = {"phase": "Failed"}


@contextlib.asynccontextmanager
async def reporting(node, **fields):
    """Yield a manager, its connection and a pod. The manager gets time to finish at the end."""
    wire = ApiWire(node.api)
    manager = StatusManager(wire.client, Random(1))
    await manager.start()
    try:
        yield manager, wire, await node.client.create(kinds.POD, pod(uid="", **fields))
        await asyncio.sleep(10)
        assert manager.idle
    finally:
        await manager.stop()


def ready(status: str):
    return {"phase": "Running", "conditions": [{"type": "Ready", "status": status}]}


async def set_status(node, status):
    return await node.client.patch(
        kinds.POD, "web", {"status": status}, "default", subresource="status"
    )


@on_virtual_node
async def test_only_the_newest_status_is_written_and_again_only_if_somebody_changes_it(node):
    # The API drops the unknown field, so its status never equals this one.
    last = ready("False") | {"unknown": "a"}
    async with reporting(node) as (manager, wire, web):
        assert manager.newest(web) is web
        for status in (ready("True"), last):
            manager.publish(web, status)
        assert not manager.idle
        written = await node.status(1)
        assert written["conditions"][0]["status"] == "False"
        assert manager.newest(web)["status"] == written
        manager.publish(web, last)
        assert manager.idle
        manager.publish(await set_status(node, ready("True")), last)
        assert await node.status(1) == written
        manager.publish(web, ready("True"))
        manager.forget(web["metadata"]["uid"])
    assert wire.calls == [(0, "PATCH"), (1, "PATCH")]


@on_virtual_node
async def test_a_stale_view_wipes_out_nobody_s_condition(node):
    async with reporting(node) as (manager, wire, stale):
        await set_status(node, {"conditions": [{"type": "lb", "status": "True"}]})
        manager.publish(stale, ready("True"))
    assert [each["type"] for each in (await node.status())["conditions"]] == ["lb", "Ready"]
    assert wire.calls == [(0, "PATCH"), (0, "GET"), (0, "PATCH")]


@on_virtual_node
async def test_a_status_outlives_an_api_server_that_is_away(node):
    async with reporting(node) as (manager, wire, web):
        wire.down = True
        manager.publish(web, FAILED)
        await asyncio.sleep(100)
        wire.down = False
    assert (await node.status())["phase"] == "Failed"
    assert_backs_off([at for at, _ in wire.calls], 5)


@pytest.mark.parametrize(
    ("first", "methods"), [(FAILED, "PATCH DELETE"), (ready("True"), "PATCH PATCH DELETE")]
)
@on_virtual_node
async def test_one_deletion_follows_the_last_status_even_if_another_is_on_its_way(
    node, first, methods
):
    async with reporting(node, metadata={"finalizers": ["example.com/kept"]}) as (manager, wire, _):
        wire.answer_delay = 1
        web = await node.client.delete(kinds.POD, "web", "default")
        manager.publish(web, first)
        for seconds in (0.5, 5):
            await asyncio.sleep(seconds)
            manager.publish(web, FAILED, finished=True)
    assert wire.calls == list(enumerate(methods.split()))
    assert (await node.status())["phase"] == "Failed"


@on_virtual_node
async def test_the_deletion_is_final_and_spares_a_new_pod_of_the_same_name(node):
    pending = {"phase": "Pending"}
    async with reporting(node) as (manager, wire, old):
        manager.publish(old, pending, finished=True)
        await asyncio.sleep(1)
        assert (wire.calls, await node.leftovers()) == ([(0, "DELETE")], [])
        manager.forget(old["metadata"]["uid"])
        new = await node.client.create(kinds.POD, pod(uid=""))
        for status in (pending, FAILED):
            manager.publish(old, status, finished=True)
            await asyncio.sleep(1)
    assert await node.leftovers() == [new]
    assert [method for _, method in wire.calls[1:]] == ["DELETE", "GET", "PATCH", "GET"]


@on_virtual_node
async def test_a_pod_that_was_forgotten_during_a_write_is_not_deleted(node):
    async with reporting(node) as (manager, wire, web):
        wire.answer_delay = 2
        manager.publish(web, FAILED, finished=True)
        await asyncio.sleep(1)
        manager.forget(web["metadata"]["uid"])
    assert wire.calls == [(0, "PATCH")]


@on_virtual_node
async def test_the_more_statuses_can_wait_the_longer_they_do_and_eight_go_at_once(node):
    gone = [
        pod(name="gone", uid=str(number), metadata={"resourceVersion": "1"}) for number in range(26)
    ]
    async with reporting(node) as (manager, wire, web):
        for batch in (gone, [web]):
            for each in batch:
                manager.publish(each, FAILED, urgent=False)
            await asyncio.sleep(10)
        assert [at for at, _ in wire.calls] == [*(n / 5 for n in range(1, 26)), 5, 10.2]
        assert manager.newest(unversioned := pod(name="gone", uid="0")) is unversioned
        wire.answer_delay = 1
        for each in gone[:9]:
            manager.publish(each, FAILED)
    assert [at for at, _ in wire.calls[27:]] == [20] * 8 + [21]


def test_a_patch_says_only_what_changes():
    assert patch_of({"status": FAILED}, FAILED) == {}
    assert patch_of({}, ready("True")) == ready("True")


def test_a_patch_removes_only_the_kubelet_s_fields():
    own = """conditions containerStatuses ephemeralContainerStatuses hostIP hostIPs message phase
        initContainerStatuses observedGeneration podIP podIPs reason startTime"""
    others = ["qosClass", "nominatedNodeName", "resourceClaimStatuses"]
    assert patch_of({"status": dict.fromkeys(own.split() + others, "x")}, {}) == dict.fromkeys(
        own.split()
    )


def test_conditions_keep_their_places_and_those_of_a_finished_resize_go():
    old = [
        {"type": each}
        for each in ("PodResizePending", "Ready", "lb", "PodResizeInProgress", "PodScheduled")
    ]
    new, changed, busy = (
        {"type": each, "status": "True"} for each in ("New", "Ready", "PodResizeInProgress")
    )
    assert patch_of({"status": {"conditions": old}}, {"conditions": [new, busy, changed]}) == {
        "conditions": [changed, old[2], busy, old[4], new]
    }


@pytest.mark.parametrize(("notes", "phase"), [({}, "Failed"), ({meta.MIRROR: "a"}, "Pending")])
@on_virtual_node
async def test_only_a_mirror_pod_ever_leaves_a_final_phase(node, notes, phase):
    async with reporting(node) as (manager, _, _):
        failed = await set_status(node, FAILED)
        failed["metadata"]["annotations"] = notes
        manager.publish(failed, {"phase": "Pending"})
    assert (await node.status())["phase"] == phase
