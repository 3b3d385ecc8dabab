"""The controllers of copies, which must never delete, copy or move data because of a
stale cache.
"""

import asyncio
import contextlib
from dataclasses import replace
from random import Random

import pytest

from podling.aiokit.system.ids import random_uuid
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.storage.copies.caches import CopyConfig
from podling.controlplane.controllers.storage.copies.controller import VolumeCopyController
from podling.controlplane.controllers.storage.copies.disks import Order, Replica, Source
from podling.controlplane.controllers.storage.copies.sweeper import VolumeSweeper
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.control.event_recorder import EventRecorder
from podling.kube.control.informer import InformerFactory
from podling.kube.objects import meta, volume_state
from podling.kube.objects.errors import NotFound
from podling.kube.objects.own_volumes import HOSTNAME, node_affinity
from podling.kube.objects.timestamps import format_time
from podling.kube.objects.volume_state import FINALIZER, Mark, Request, State, Version
from podling.tools.simulate.api_link import ApiLink
from podling.tools.simulate.cluster.disks import Drive, SimulatedDisks
from tests.kube.objects.placed import VERSION, placed, record
from tests.lean_api import LeanApiServer
from tests.manifests import pod
from tests.podling.cluster.served import node
from tests.virtual_time import in_virtual_time

FOLDER, FORMER, CONTENT = "local.podling.io/node-a/v", Version(1, 5), (1, 2)
CLAIM = (
    kinds.PERSISTENT_VOLUME_CLAIM,
    {"metadata": {"name": "data", "namespace": "default"}, "spec": {"volumeName": "v"}},
)


def clock():
    return 1_800_000_000 + asyncio.get_running_loop().time()


@contextlib.asynccontextmanager
async def started(part):
    await part.start()
    try:
        yield part
    finally:
        await part.stop()


async def drive(driver, a, b, cached=(), unseen=(), result=kinds.PERSISTENT_VOLUME, prepare=None):
    """Run a driver on two machines for two seconds, and return the objects of one kind.

    The objects in `unseen` are created or replaced behind the back of its caches.
    """
    disks = SimulatedDisks(Random(0), 0)
    disks.drives = {"node-a": a, "node-b": b}
    if prepare:
        await prepare(disks)
    async with LeanApiServer(clock, random_uuid) as api:
        client, link = Client(api, user_agent="test"), ApiLink(api)
        for name in disks.drives:
            await api.store(kinds.NODE, node(name, labels={HOSTNAME: f"{name}.lan"}))
        for kind, each in cached:
            await api.store(kind, each)
        async with started(InformerFactory(Client(link, user_agent="test"), Random(0))) as caches:
            recorder = EventRecorder(client, "test", clock)
            context = ControllerContext(client, caches, recorder, clock, Random(0))
            made = driver(context, CopyConfig(disks, 7, lambda *_: ""))
            await asyncio.sleep(1)
            link.watch_delay = lambda: 3600 * bool(unseen)
            for kind, each in unseen:
                with contextlib.suppress(NotFound):
                    await client.delete(kind, meta.name(each), meta.namespace(each))
                await api.store(kind, each)
            async with started(made):
                await asyncio.sleep(2)
        return (await client.list(result)).items


def holder(cluster=7):
    return Drive(copies={"v": (Replica(cluster, "id", VERSION), CONTENT)}, moments={"v": 0})


def owner(version=VERSION):
    return Drive(folders={FOLDER: CONTENT}, marks={FOLDER: Mark("id", version)})


def volume(owner="node-a", name="v", **fields):
    made = placed(record(**fields), owner, name) | {"status": {"phase": "Bound"}}
    made["spec"] |= {"claimRef": {"namespace": "default", "name": "data"}}
    made["spec"] |= {"persistentVolumeReclaimPolicy": "Delete", "volumeMode": "Filesystem"}
    return kinds.PERSISTENT_VOLUME, made


def user(**fields):
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    usual = {"namespace": "default", "nodeName": "node-a", "phase": "Pending"}
    return kinds.POD, pod(volumes=volumes, **usual, **fields)


@pytest.mark.parametrize(("cluster", "aside"), [(7, []), (6, [CONTENT])])
@in_virtual_time
async def test_an_orphaned_copy_is_deleted_only_if_this_cluster_made_it(cluster, aside):
    await drive(VolumeSweeper, Drive(is_up=False), b := holder(cluster))
    assert (b.copies, b.aside) == ({}, aside)


@in_virtual_time
async def test_a_copy_is_not_deleted_because_a_stale_cache_lacks_its_volume():
    await drive(VolumeSweeper, owner(), b := holder(), unseen=[volume(holder="node-b")])
    assert b == holder()


@pytest.mark.parametrize(("version", "aside"), [(FORMER, []), (Version(1, 6), [CONTENT])])
@in_virtual_time
async def test_the_old_directory_of_a_moved_volume_is_deleted_only_if_it_is_unchanged(
    version, aside
):
    moved = volume("node-b", handed_over=FORMER, holder="node-a")
    await drive(VolumeSweeper, a := owner(version), Drive(), [moved])
    assert (a.folders, a.aside) == ({}, aside)


@in_virtual_time
async def test_the_reported_time_of_a_copy_never_makes_it_look_newer_than_it_is():
    began = clock()
    [stored] = await drive(VolumeCopyController, owner(), b := Drive(), [volume()])
    found, (replica, content) = volume_state.of(stored), b.copies["v"]
    assert (found.holder, found.version, content) == ("node-b", replica.version, CONTENT)
    assert began < found.moment <= b.moments["v"] + 0.01


@in_virtual_time
async def test_a_volume_s_copy_annotation_is_replaced_if_another_cluster_wrote_it():
    foreign = volume(cluster=6, holder="node-b")
    [stored] = await drive(VolumeCopyController, owner(), b := holder(6), [foreign])
    found = volume_state.of(stored)
    assert (found.cluster, b.aside) == (7, [CONTENT]) and found.identity != "id"


@pytest.mark.parametrize("has_pod", [True, False])
@in_virtual_time
async def test_a_move_takes_account_of_a_pod_that_is_not_in_the_cache_yet(has_pod):
    cached, bare = (CLAIM, volume(request=Request.MOVE)), user()
    [stored] = await drive(VolumeCopyController, owner(), Drive(), cached, [bare] * has_pod)
    found = volume_state.owner(stored), volume_state.of(stored).request
    assert found == ("node-a" if has_pod else "node-b", Request.NONE)
    assert stored["spec"]["nodeAffinity"] == node_affinity("node-a" if has_pod else "node-b.lan")


@in_virtual_time
async def test_a_volume_is_not_copied_on_the_basis_of_a_stale_cached_persistent_volume():
    unfit = volume(state=State.UNFIT)
    await drive(VolumeCopyController, owner(), b := Drive(), [volume()], [unfit])
    assert not b.copies


@pytest.mark.parametrize("at", ["node-a", "node-b"])
@in_virtual_time
async def test_an_evicted_pod_keeps_its_finalizer_until_its_volume_has_left_the_node(at):
    stopping = {"deletionTimestamp": format_time(clock() + 30), "deletionGracePeriodSeconds": 30}
    evicted = user(metadata=stopping | {"finalizers": [FINALIZER, "example.com/other"]})
    (a := owner()).mounts = {"pod": [FOLDER]}
    cached = CLAIM, volume(at), evicted
    [stored] = await drive(VolumeCopyController, a, Drive(), cached, result=kinds.POD)
    assert (FINALIZER in meta.finalizers(stored)) == (at == "node-a")


@in_virtual_time
async def test_a_volume_keeps_its_data_id_when_its_pod_gets_a_second_volume():
    kind, new = volume(name="w")
    cached = volume(together=("w",)), (kind, volume_state.recorded(new, None))
    found = map(volume_state.of, await drive(VolumeCopyController, owner(), Drive(), cached))
    assert [each.identity == "id" for each in found] == [True, False]


@pytest.mark.parametrize("is_previous_release", [False, True])
@in_virtual_time
async def test_a_cluster_that_no_longer_copies_volumes_stops_their_following(is_previous_release):
    def without_copies(context, config):
        made.append(config.disks)
        return VolumeCopyController(context, replace(config, is_on=False))

    async def follow(disks):
        await disks.copy(Order(7, "node-a", "node-b", (Source(FOLDER, "id", VERSION),), 1, 0, 4))

    (a := owner()).is_previous_release, made = is_previous_release, []
    [stored] = await drive(without_copies, a, Drive(), [volume()], prepare=follow)
    assert volume_state.of(stored) is None and not (await made[0].look("node-a")).following
