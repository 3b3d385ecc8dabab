"""CSI volumes are attached and detached. The test plays the kubelets and the external attacher."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace

import pytest

from podling.controlplane.controllers.storage import attachment_plan
from podling.kube import kinds
from podling.kube.objects import csi_volumes, meta, volumes
from podling.kube.objects.meta import Object
from tests.controlplane.controllers.storage.claims import a_claim, said
from tests.controlplane.controllers.world import CONFIG, World, running

ATTACHMENT = kinds.VOLUME_ATTACHMENT
DRIVER = "disk.example.com"
UNIQUE = csi_volumes.unique_name(DRIVER, "vol-1")
ON_A, ON_B = (csi_volumes.attachment_name(DRIVER, "vol-1", node) for node in "ab")
ONLY = replace(CONFIG, controllers="attachdetach,serviceaccount")


@pytest.fixture
async def world() -> AsyncIterator[World]:
    async with running(ONLY) as made:
        for name in "ab":
            metadata = {"name": name, "annotations": {csi_volumes.MANAGED: "true"}}
            status = {"conditions": [{"type": "Ready", "status": "True"}]}
            await made.client.create(kinds.NODE, {"metadata": metadata, "status": status})
        yield made


async def bound(
    world: World, name: str, handle: str = "vol-1", driver: str = DRIVER, **metadata: object
) -> Object:
    """Create a claim and its volume, which have the same name. Returns the volume."""
    claim = a_claim(name, volumeName=name)
    claim["metadata"] |= {"annotations": {volumes.BIND_COMPLETED: "yes"}, **metadata}
    claim = await world.client.create(kinds.PERSISTENT_VOLUME_CLAIM, claim)
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "1Gi"},
        "csi": {"driver": driver, "volumeHandle": handle},
    }
    volume = volumes.bound_to({"metadata": {"name": name}, "spec": spec}, claim)
    return await world.client.create(kinds.PERSISTENT_VOLUME, volume)


async def run(world: World, name: str, node: str, *claims: str | Object) -> Object:
    used = [
        {"name": one, "persistentVolumeClaim": {"claimName": one}} if isinstance(one, str) else one
        for one in claims
    ]
    spec = {"nodeName": node, "containers": [{"name": "main", "image": "db"}], "volumes": used}
    pod = {"metadata": {"name": name}, "spec": spec}
    return await world.client.create(kinds.POD, pod, "default")


async def set_status(world: World, kind: kinds.Kind, name: str, **status: object) -> None:
    namespace = "default" if kind.namespaced else ""
    await world.client.patch(kind, name, {"status": status}, namespace, subresource="status")


async def attachments(world: World) -> set[str]:
    return {meta.name(each) for each in await world.list(ATTACHMENT, "")}


async def until_attachments(world: World, *names: str) -> None:
    async def holds() -> bool:
        return await attachments(world) == set(names)

    await world.until(f"the attachments are {names}", holds)


async def until_reported(world: World, node: str, *names: str) -> None:
    async def holds() -> bool:
        return attachment_plan.reported(await world.get(kinds.NODE, node)) == list(names)

    await world.until(f"{node} has {names}", holds)


async def mounted_on_a(world: World) -> None:
    await bound(world, "data")
    await run(world, "db", "a", "data")
    await until_attachments(world, ON_A)
    await set_status(world, kinds.NODE, "a", volumesInUse=[UNIQUE])
    await set_status(world, ATTACHMENT, ON_A, attached=True)
    await until_reported(world, "a", UNIQUE)


async def test_a_volume_moves_only_once_it_is_unmounted_and_detached(world: World) -> None:
    await mounted_on_a(world)
    held = await world.patch(ATTACHMENT, ON_A, {"metadata": {"finalizers": ["example.com/held"]}})
    source = {"persistentVolumeName": "data"}
    assert held["spec"] == {"attacher": DRIVER, "nodeName": "a", "source": source}
    assert "succeeded" in await said(world, "db", "SuccessfulAttachVolume")

    await set_status(world, kinds.POD, "db", phase="Succeeded")
    await run(world, "next", "b", "data")
    assert "exclusively attached to one node" in await said(world, "next", "FailedAttachVolume")
    assert not meta.is_deleting(await world.get(ATTACHMENT, ON_A))

    await set_status(world, kinds.NODE, "a", volumesInUse=None)
    await until_reported(world, "a")
    await run(world, "third", "b", "data")
    await said(world, "third", "FailedAttachVolume")
    assert await attachments(world) == {ON_A}

    await world.patch(ATTACHMENT, ON_A, {"metadata": {"finalizers": None}})
    await until_attachments(world, ON_B)
    await set_status(world, ATTACHMENT, ON_B, attached=False, attachError={"message": "no slot"})

    async def told() -> bool:
        text = 'AttachVolume.Attach failed for volume "data" : no slot'
        return any(each["message"] == text for each in await world.list(kinds.EVENT))

    await world.until("the pod is told of the error", told)


async def test_a_deleted_attachment_returns_to_the_node_that_has_mounted_it(world: World) -> None:
    await mounted_on_a(world)
    await bound(world, "twin")
    await run(world, "another", "b", "twin")
    assert await said(world, "another", "FailedAttachVolume") == (
        'Multi-Attach error for volume "twin" Volume is already used by pod(s) db'
    )
    await world.client.delete(ATTACHMENT, ON_A)
    await until_attachments(world, ON_A)
    await world.client.delete(kinds.NODE, "a")
    await world.client.delete(kinds.POD, "db", "default")  # None of its containers runs.
    await until_attachments(world, ON_B)


async def test_a_new_leader_does_not_trust_its_cache_of_attachments(world: World) -> None:
    await world.end_term()
    world.transport.unwatched = "volumeattachments"
    world.informers.relist()
    world.begin_term()
    await bound(world, "data")
    await run(world, "db", "b", "data")
    await until_attachments(world, ON_B)
    await world.end_term()
    await world.client.delete(kinds.POD, "db", "default", grace_period_seconds=0)
    await world.patch(ATTACHMENT, ON_B, {"metadata": {"finalizers": ["example.com/held"]}})
    await run(world, "next", "a", "data")
    world.begin_term()
    assert "Multi-Attach" in await said(world, "next", "FailedAttachVolume")
    assert await attachments(world) == {ON_B}


async def test_a_request_without_an_answer_keeps_the_volume_for_its_node(world: World) -> None:
    world.transport.cut = "POST /apis/storage.k8s.io/v1/volumeattachments"
    await bound(world, "data")
    await run(world, "db", "a", "data")
    async with asyncio.timeout(30):
        await world.transport.was_cut.wait()
    await world.client.delete(kinds.POD, "db", "default", grace_period_seconds=0)
    await run(world, "next", "b", "data")
    world.transport.cut = ""
    assert "Multi-Attach" in await said(world, "next", "FailedAttachVolume")
    assert ON_B not in await attachments(world)


async def test_only_volumes_that_need_it_are_attached(world: World) -> None:
    driver = {"metadata": {"name": "nfs.example.com"}, "spec": {"attachRequired": False}}
    await world.client.create(kinds.CSI_DRIVER, driver)
    await world.client.create(kinds.NODE, {"metadata": {"name": "hollow"}})
    await bound(world, "own", driver="shared.podling.io")
    await bound(world, "nfs", driver="nfs.example.com")
    await bound(world, "elsewhere", "vol-2")
    await bound(world, "db-stolen", "vol-3")
    await run(world, "hollow", "hollow", "elsewhere")
    template = {"volumeClaimTemplate": {"spec": a_claim()["spec"]}}
    ephemeral = [{"name": name, "ephemeral": template} for name in ("stolen", "scratch")]
    inline = {"name": "inline", "csi": {"driver": DRIVER}}
    pod = await run(world, "db", "a", "own", "nfs", inline, *ephemeral)
    await bound(world, "db-scratch", ownerReferences=[meta.controller_reference(pod)])
    await until_attachments(world, ON_A)
