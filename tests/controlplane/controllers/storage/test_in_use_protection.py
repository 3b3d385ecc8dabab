import pytest

from podling.kube import kinds
from podling.kube.objects import errors
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.smallest import smallest
from tests.controlplane.controllers.world import running

POD: Object = {
    "metadata": {"name": "user", "namespace": "default"},
    "spec": {
        "nodeName": "node-1",
        "containers": [{"name": "c", "image": "none"}],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "a"}}],
    },
}


@pytest.mark.slow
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


async def test_a_bound_volume_stays() -> None:
    volume = kinds.PERSISTENT_VOLUME
    async with running() as world:
        made = await world.client.create(volume, smallest(volume))
        bound = {**made, "status": {"phase": "Bound"}}
        await world.client.update(volume, bound, "status")
        await world.client.delete(volume, "a")
        released = await world.client.get(volume, "a")
        released["status"]["phase"] = "Released"
        await world.client.update(volume, released, "status")

        async def is_gone() -> bool:
            return not await world.list(volume)

        await world.until("the volume is gone", is_gone)
