"""Restarting a pod after an edit never loses the pod, and never deletes a different one."""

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


async def test_a_pod_without_a_controller_is_recreated_from_the_same_manifest(client, restarts):
    old = await create(client)
    await restarts.restart(old, [])
    (new,) = await pods(client)
    assert meta.uid(new) != meta.uid(old)
    assert new["spec"] == old["spec"]
    assert meta.labels(new) == meta.labels(old)
    assert meta.annotations(new) == meta.annotations(old)


async def test_a_pod_with_a_controller_is_only_deleted_so_that_the_controller_replaces_it(
    client, restarts
):
    await restarts.restart(await create(client, "ReplicaSet"), [])
    assert await pods(client) == []


async def test_a_restart_does_not_delete_a_newer_pod_of_the_same_name(client, restarts):
    old = await create(client)
    await client.delete(kinds.POD, "web", "default")
    later = await create(client)
    await restarts.restart(old, [])
    assert list(map(meta.uid, await pods(client))) == [meta.uid(later)]


async def test_a_pod_is_not_deleted_if_admission_would_refuse_to_create_it_again(client, restarts):
    old = await create(client)
    stricter = {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}
    await client.patch(kinds.NAMESPACE, "default", stricter)
    await client.list(kinds.NAMESPACE)  # This waits until the server's cache has the label.
    with pytest.raises(Forbidden):
        await restarts.restart(old, [])
    assert list(map(meta.uid, await pods(client))) == [meta.uid(old)]


@pytest.mark.parametrize("owner", [None, "StatefulSet", "Job", "Node"])
async def test_job_pods_static_pods_and_finished_pods_are_not_restartable(client, owner):
    pod = await create(client, owner)
    assert is_restartable(pod) == (owner in (None, "StatefulSet"))
    assert not is_restartable(pod | {"status": {"phase": "Succeeded"}})
