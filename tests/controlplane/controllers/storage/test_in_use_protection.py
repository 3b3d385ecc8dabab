import pytest

from podling.controlplane.controllers.storage.in_use_protection import (
    attributes_class,
    bound_volume,
    claims_of_pod,
)
from podling.kube import kinds
from podling.kube.objects import errors, meta
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.smallest import smallest
from tests.controlplane.bench import on_bench
from tests.controlplane.controllers.world import running
from tests.twin import objects as a

POD: Object = {
    "metadata": {"name": "user", "namespace": "default"},
    "spec": {
        "nodeName": "node-1",
        "containers": [{"name": "c", "image": "none"}],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "a"}}],
    },
}


@pytest.mark.release
async def test_a_claim_goes_after_the_last_pod_that_uses_it() -> None:
    claim = kinds.PERSISTENT_VOLUME_CLAIM
    async with running() as world:

        async def is_gone() -> bool:
            try:
                await world.client.get(claim, "a", "default")
            except errors.NotFound:
                return True
            return False

        await world.client.create(kinds.POD, POD, "default")
        await world.client.create(claim, smallest(claim), "default")
        await world.client.delete(claim, "a", "default")
        await world.client.create(claim, smallest(claim, "unused"), "default")
        await world.client.delete(claim, "unused", "default")

        async def unused_is_gone() -> bool:
            return len(await world.list(claim)) == 1

        await world.until("the unused claim is gone", unused_is_gone)
        assert not await is_gone()
        await world.client.delete(kinds.POD, "user", "default", grace_period_seconds=0)
        await world.until("the claim is gone", is_gone)


@on_bench("pv-protection")
def test_a_bound_volume_stays_and_other_finalizers_are_kept(bench):
    bench.create(a.volume("v"))
    bench.patch("PersistentVolume", metadata={"finalizers": a.HOLD})
    assert meta.finalizers(bench.get("PersistentVolume")) == [
        *a.HOLD,
        "kubernetes.io/pv-protection",
    ]
    bench.report("PersistentVolume/*", phase="Bound")
    bench.delete("PersistentVolume")
    assert not bench.asked
    bench.report("PersistentVolume/*", phase="Released")
    assert bench.asked == ["PUT persistentvolumes/default-v"]
    assert meta.finalizers(bench.get("PersistentVolume")) == a.HOLD


@on_bench("volumeattributesclass-protection")
def test_a_class_stays_for_a_user_that_only_the_server_knows(bench):
    bench.create(
        *(
            a.thing("VolumeAttributesClass", name, driverName="x", parameters={"iops": "1"})
            for name in "xyz"
        )
    )
    with bench.lagging("PersistentVolume"):
        bench.create(
            *(a.volume(name, csi=a.csi(), volumeAttributesClassName=name) for name in "xyz")
        )
        bench.delete("VolumeAttributesClass/x")
        assert (bench.writes, bench.timers) == ([], [(5, "REPEATING")])
        bench.patch("VolumeAttributesClass/x", metadata={"finalizers": None})
        bench.delete("VolumeAttributesClass/y")
        bench.wait(5)
    bench.delete("VolumeAttributesClass/z")
    assert not bench.asked
    bench.change("PersistentVolume/*-z", volumeAttributesClassName="other")
    assert bench.names("VolumeAttributesClass") == ["y"]


def test_a_claim_holds_the_class_that_it_wants_has_and_is_getting():
    status = {
        "currentVolumeAttributesClassName": "has",
        "modifyVolumeStatus": {"targetVolumeAttributesClassName": "gets"},
    }
    assert attributes_class(a.claim(volumeAttributesClassName="wants") | {"status": status}) == [
        "wants",
        "has",
        "gets",
    ]
    assert attributes_class({}) == bound_volume({}) == claims_of_pod({}) == []


@pytest.mark.parametrize(
    ("grace", "held"), [(None, ["data", "p-tmp"]), (1, ["data", "p-tmp"]), (0, ["data"])]
)
def test_a_pod_holds_its_ephemeral_claims_until_its_kubelet_is_done(grace, held):
    volumes = [{"name": "dir", "emptyDir": {}}, *a.uses(), {"name": "tmp", "ephemeral": {}}]
    pod = a.pod(
        namespace="shop",
        nodeName="a",
        volumes=volumes,
        metadata={"deletionGracePeriodSeconds": grace},
    )
    assert claims_of_pod(pod) == [f"shop/{name}" for name in held]
