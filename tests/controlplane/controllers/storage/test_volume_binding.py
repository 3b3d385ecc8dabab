"""Claims get volumes: on a real API server, with a folder for the volumes that are made."""

from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from podling.kube import kinds
from podling.kube.objects import errors, meta, volumes
from podling.kube.objects.meta import Object
from tests.controlplane.controllers.storage.claims import a_claim, said
from tests.controlplane.controllers.world import CONFIG, World, running

CLAIM, VOLUME = kinds.PERSISTENT_VOLUME_CLAIM, kinds.PERSISTENT_VOLUME


@pytest.fixture
async def world(tmp_path: Path) -> AsyncIterator[World]:
    async with running(replace(CONFIG, volume_directory=tmp_path)) as made:
        await made.client.create(kinds.NODE, {"metadata": {"name": "node-1"}})
        yield made


def a_volume(name: str, size: str = "1Gi", **spec: Any) -> Object:
    wanted = {
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": size},
        "hostPath": {"path": "/srv"},
        "persistentVolumeReclaimPolicy": "Retain",
        "storageClassName": "",
        **spec,
    }
    return {"metadata": {"name": name}, "spec": wanted}


async def in_phase(world: World, kind: kinds.Kind, name: str, phase: str) -> Object:
    found: list[Object] = []

    async def holds() -> bool:
        found[:] = [await world.get(kind, name)]
        return bool((found[0].get("status") or {}).get("phase") == phase)

    await world.until(f"{kind.kind} {name} is {phase}", holds)
    return found[0]


async def test_a_claim_names_the_pod_that_waits_for_a_node(world: World) -> None:
    await world.client.create(CLAIM, a_claim())
    await said(world, "data", "WaitForFirstConsumer")
    spec = {
        "containers": [{"name": "main", "image": "shop"}],
        "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}],
    }
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "db"}, "spec": spec}
    await world.client.create(kinds.POD, pod, "default")
    assert await said(world, "data", "WaitForPodScheduled") == "waiting for pod db to be scheduled"


async def test_a_volume_of_the_default_class_is_made_on_the_node_of_the_pod(
    world: World, tmp_path: Path
) -> None:
    made = await world.client.create(CLAIM, a_claim())
    assert made["spec"]["storageClassName"] == "podling-local"
    text = await said(world, "data", "WaitForFirstConsumer")
    assert text == "waiting for first consumer to be created before binding"
    await world.patch(
        CLAIM, "data", {"metadata": {"annotations": {volumes.SELECTED_NODE: "node-1"}}}
    )
    claim = await in_phase(world, CLAIM, "data", "Bound")
    assert claim["status"]["capacity"] == {"storage": "1Gi"}
    volume = await in_phase(world, VOLUME, claim["spec"]["volumeName"], "Bound")
    assert volumes.is_reachable(volume, "node-1", {"kubernetes.io/hostname": "node-1"})
    assert not volumes.is_reachable(volume, "node-2", {"kubernetes.io/hostname": "node-2"})
    folder = tmp_path / "local.podling.io/node-1" / meta.name(volume)
    (folder / "rows").write_text("1")

    await world.client.delete(CLAIM, "data", "default")
    await world.until("the volume is gone", lambda: world.gone(VOLUME, meta.name(volume)))
    assert not folder.exists()


@pytest.mark.slow
async def test_what_is_to_be_retained_is(world: World, tmp_path: Path) -> None:
    await world.client.create(CLAIM, a_claim(storageClassName="podling-shared"))
    name = (await in_phase(world, CLAIM, "data", "Bound"))["spec"]["volumeName"]
    (tmp_path / "shared.podling.io" / name / "rows").write_text("1")
    await world.patch(VOLUME, name, {"spec": {"persistentVolumeReclaimPolicy": "Retain"}})
    await world.client.delete(CLAIM, "data", "default")
    await in_phase(world, VOLUME, name, "Released")
    await world.client.delete(VOLUME, name)
    await world.until("the volume is gone", lambda: world.gone(VOLUME, name))
    assert (tmp_path / "shared.podling.io" / name / "rows").read_text() == "1"


async def test_the_smallest_volume_that_suits_is_taken(world: World) -> None:
    for name, size in (("small", "1Gi"), ("large", "9Gi"), ("fitting", "5Gi")):
        await world.client.create(VOLUME, a_volume(name, size))
        await in_phase(world, VOLUME, name, "Available")
    await world.client.create(CLAIM, a_claim(size="2Gi", storageClassName=""))
    claim = await in_phase(world, CLAIM, "data", "Bound")
    assert claim["spec"]["volumeName"] == "fitting"
    await in_phase(world, VOLUME, "fitting", "Bound")
    await world.client.delete(CLAIM, "data", "default")
    await in_phase(world, VOLUME, "fitting", "Released")


async def test_either_half_may_name_the_other(world: World) -> None:
    reference = {"name": "reserved", "namespace": "default"}
    await world.client.create(VOLUME, a_volume("its", claimRef=reference))
    await world.client.create(VOLUME, a_volume("wanted"))
    await world.client.create(CLAIM, a_claim("wants", volumeName="wanted", storageClassName=""))
    await world.client.create(CLAIM, a_claim("reserved", storageClassName=""))
    for claim, volume in (("wants", "wanted"), ("reserved", "its")):
        bound = await in_phase(world, CLAIM, claim, "Bound")
        assert bound["spec"]["volumeName"] == volume
        assert (await in_phase(world, VOLUME, volume, "Bound"))["spec"]["claimRef"]["name"] == claim


async def test_a_claim_whose_volume_was_taken_away_is_lost(world: World) -> None:
    await world.client.create(VOLUME, a_volume("one"))
    await world.client.create(CLAIM, a_claim(storageClassName=""))
    await in_phase(world, CLAIM, "data", "Bound")
    await world.client.delete(VOLUME, "one")
    await world.patch(VOLUME, "one", {"metadata": {"finalizers": None}})
    await in_phase(world, CLAIM, "data", "Lost")
    assert "Data on the volume is lost!" in await said(world, "data", "ClaimLost")


@pytest.mark.slow
async def test_a_bound_claim_may_grow(world: World) -> None:
    await world.client.create(CLAIM, a_claim(storageClassName="podling-shared"))
    name = (await in_phase(world, CLAIM, "data", "Bound"))["spec"]["volumeName"]
    more = {"spec": {"resources": {"requests": {"storage": "3Gi"}}}}
    await world.patch(CLAIM, "data", more)

    async def has_grown() -> bool:
        claim, volume = await world.get(CLAIM, "data"), await world.get(VOLUME, name)
        return bool(claim["status"]["capacity"] == volume["spec"]["capacity"] == {"storage": "3Gi"})

    await world.until("the claim has more", has_grown)
    await world.client.create(VOLUME, a_volume("fixed"))
    await world.client.create(CLAIM, a_claim("fixed", storageClassName=""))
    await in_phase(world, CLAIM, "fixed", "Bound")
    with pytest.raises(errors.Forbidden, match="must support resize"):
        await world.patch(CLAIM, "fixed", more)


async def test_an_ephemeral_volume_belongs_to_its_pod(world: World) -> None:
    template = {"metadata": {"labels": {"a": "b"}}, "spec": a_claim()["spec"]}
    volume = {"name": "scratch", "ephemeral": {"volumeClaimTemplate": template}}
    spec = {"containers": [{"name": "c", "image": "none"}], "volumes": [volume]}
    metadata = {"name": "web", "namespace": "default"}
    pod = await world.client.create(kinds.POD, {"metadata": metadata, "spec": spec})

    async def is_there() -> bool:
        return not await world.gone(CLAIM, "web-scratch")

    await world.until("the claim is there", is_there)
    claim = await world.get(CLAIM, "web-scratch")
    assert (meta.controller_of(claim) or {})["uid"] == meta.uid(pod)
    assert meta.labels(claim) == {"a": "b"}
    await world.client.delete(kinds.POD, "web", "default", grace_period_seconds=0)
    await world.until("the claim is gone", lambda: world.gone(CLAIM, "web-scratch"))
