"""Pods that have ended stay up to a number."""

from dataclasses import replace

from podling.kube import kinds
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from tests.controlplane.controllers.world import CONFIG, running

POD: Object = {"metadata": {"name": "p"}, "spec": {"containers": [{"name": "a", "image": "a"}]}}


async def test_the_oldest_go_and_evicted_ones_before_them() -> None:
    async with running(replace(CONFIG, terminated_pod_gc_threshold=2)) as world:
        for name, status in {
            "a": {"phase": "Succeeded"},
            "b": {"phase": "Running"},
            "c": {"phase": "Failed"},
            "d": {"phase": "Failed", "reason": "Evicted"},
            "e": {"phase": "Succeeded"},
        }.items():
            made = await world.make(kinds.POD, {**POD, "metadata": {"name": name}})
            await world.client.update(kinds.POD, {**made, "status": status}, "status")

        async def holds() -> bool:
            return [meta.name(pod) for pod in await world.list(kinds.POD)] == ["b", "c", "e"]

        await world.until("a and d are gone", holds)
