"""Claims get volumes: on a real API server, with a folder for the volumes that are made."""

from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from podling.kube import kinds
from podling.kube.objects import errors, meta, volumes
from podling.kube.objects.meta import Object
from tests.controlplane.bench import on_bench
from tests.controlplane.controllers.storage.claims import a_claim, said
from tests.controlplane.controllers.world import CONFIG, World, running
from tests.twin import objects as a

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


@pytest.mark.release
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


@pytest.mark.release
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


PVC = "PersistentVolumeClaim"
on_binder = on_bench("persistentvolume-binder")


@on_binder
def test_a_claim_names_the_pods_that_wait_for_a_node(bench):
    bench.create(
        a.storage_class(late=True), a.claim(), a.pod("bound", volumes=a.uses(), nodeName="node-a")
    )
    bench.create(a.pod("db", volumes=a.uses()))
    assert bench.told == ["Normal WaitForPodScheduled: waiting for pod db to be scheduled"]
    bench.become("exit:0", "db")
    assert (list(bench.events), bench.writes) == (["Normal WaitForFirstConsumer"], [])


@on_binder
def test_a_claim_takes_the_smallest_volume_that_suits_and_is_lost_without_it(bench):
    bench.create(a.volume("small"), a.volume("large", "9Gi"), a.volume("fits", "5Gi"))
    with bench.lagging("PersistentVolume"), bench.refusing("PUT persistentvolumeclaims/*"):
        bench.create(a.claim(size="2Gi"))
        assert bench.status("PersistentVolume/*-fits")["phase"] == "Bound"
    assert bench.get(PVC)["spec"]["volumeName"] == "default-fits"
    bench.restart()
    assert not bench.asked
    bench.report(f"{PVC}/data", allocatedResources={"storage": "5Gi"})
    bench.patch("PersistentVolume/*-fits", metadata={"finalizers": None})
    bench.delete("PersistentVolume/*-fits")
    assert bench.status(PVC) == {"phase": "Lost", "allocatedResources": {"storage": "5Gi"}}
    assert list(bench.events) == ["Warning ClaimLost"]


@on_binder
def test_either_half_may_name_the_other(bench):
    bench.create(a.claim("wants", volumeName="$NS-wanted", storageClassName=""))
    assert bench.told == bench.writes == []
    bench.create(a.claim("reserved"))
    bench.create(
        a.volume("its", claimRef={"name": "reserved", "namespace": "default"}),
        a.volume("wanted", storageClassName=""),
    )
    assert [each["spec"]["volumeName"] for each in bench.all(PVC)] == [
        "default-wanted",
        "default-its",
    ]
    assert [each["spec"]["claimRef"]["name"] for each in bench.all("PersistentVolume")] == [
        "reserved",
        "wants",
    ]
    assert meta.annotations(bench.get(PVC)) == {"pv.kubernetes.io/bind-completed": "yes"}


@on_binder
def test_a_claim_gets_the_size_that_its_volume_had_before_a_resize(bench):
    for name, former, size in (
        ("grown", "1", "1"),
        ("zero", "0", "2Gi"),
        ("garbled", "a lot", "2Gi"),
    ):
        notes = {"volume.alpha.kubernetes.io/pre-resize-capacity": former}
        bench.create(a.meta(a.volume(name, "2Gi"), annotations=notes), a.claim(name))
        assert bench.status(f"{PVC}/{name}")["capacity"] == {"storage": size}


@on_binder
def test_a_provisioner_is_asked_once(bench):
    bench.create(a.storage_class("example.com/disk"))
    bench.create(a.meta(a.claim(), annotations={"note": "x"}))
    assert bench.writes == ["PUT persistentvolumeclaims/data"]
    assert meta.annotations(bench.get(PVC))["note"] == "x"
