"""Replacing a pod after an edit never loses it, and never hits another one."""

import pytest

from podling.aiokit.system.ids import random_uuid
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.layout import Layout
from podling.deploy.packing.pod_restarts import PodRestarts, is_restartable
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import meta
from podling.kube.objects.errors import Forbidden
from tests import manifests
from tests.lean_api import LeanApiServer


@pytest.fixture
async def client():
    async with LeanApiServer(system_wall_clock, random_uuid) as server:
        yield Client(server, user_agent="test")


@pytest.fixture
def restarts(client, tmp_path):
    return PodRestarts(Layout.at(tmp_path), client, grace_period=60)


async def create(client, owner=None):
    pod = manifests.pod("web")
    pod["metadata"] |= {"namespace": "default", "labels": {"a": "b"}, "annotations": {"c": "d"}}
    if owner:
        reference = {"apiVersion": "v1", "kind": owner, "name": "a", "uid": "a", "controller": True}
        pod["metadata"]["ownerReferences"] = [reference]
    return await client.create(kinds.POD, pod)


async def pods(client):
    return (await client.list(kinds.POD, "default")).items


async def test_a_bare_pod_comes_back_as_a_new_one_with_the_same_manifest(client, restarts):
    old = await create(client)
    await restarts.restart(old, [])
    (new,) = await pods(client)
    assert meta.uid(new) != meta.uid(old)
    assert new["spec"] == old["spec"]
    assert meta.labels(new) == meta.labels(old)
    assert meta.annotations(new) == meta.annotations(old)


async def test_a_controller_is_left_to_replace_its_pod(client, restarts):
    await restarts.restart(await create(client, "ReplicaSet"), [])
    assert await pods(client) == []


async def test_a_later_pod_of_the_same_name_is_spared(client, restarts):
    old = await create(client)
    await client.delete(kinds.POD, "web", "default")
    later = await create(client)
    await restarts.restart(old, [])
    assert list(map(meta.uid, await pods(client))) == [meta.uid(later)]


async def test_a_pod_that_could_not_be_created_again_stays(client, restarts):
    old = await create(client)
    stricter = {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}
    await client.patch(kinds.NAMESPACE, "default", stricter)
    await client.list(kinds.NAMESPACE)  # This waits until the server's cache has the label.
    with pytest.raises(Forbidden):
        await restarts.restart(old, [])
    assert list(map(meta.uid, await pods(client))) == [meta.uid(old)]


@pytest.mark.parametrize("owner", [None, "StatefulSet", "Job", "Node"])
async def test_pods_of_jobs_and_nodes_and_finished_ones_are_not_restarted(client, owner):
    pod = await create(client, owner)
    assert is_restartable(pod) == (owner in (None, "StatefulSet"))
    assert not is_restartable(pod | {"status": {"phase": "Succeeded"}})
