"""Deployments and ReplicaSets, running against the real API server."""

import pytest

from podling.kube import kinds
from podling.kube.deployments import revisions
from podling.kube.objects import conditions, meta
from podling.kube.objects.meta import Object
from tests.controlplane.controllers.objects import deployment, pod, replica_set, template
from tests.controlplane.controllers.world import World, running


def spec_with(image: str) -> Object:
    return {"spec": {"template": template(image)}}


def images(pods: list[Object]) -> set[str]:
    return {one["spec"]["containers"][0]["image"] for one in pods}


async def complete(world: World, replicas: int) -> Object:
    return await world.until_counts(
        "web",
        replicas=replicas,
        updatedReplicas=replicas,
        readyReplicas=replicas,
        availableReplicas=replicas,
    )


async def test_a_deployment_gets_its_pods_and_says_so() -> None:
    async with running() as world:
        world.run_pods()
        await world.make(kinds.DEPLOYMENT, deployment(3))
        found = await complete(world, 3)
        assert meta.annotations(found)[revisions.REVISION] == "1"
        listed = found["status"]["conditions"]
        assert conditions.is_true(listed, "Available")
        progressing = conditions.find(listed, "Progressing")
        assert progressing is not None
        assert progressing["reason"] == "NewReplicaSetAvailable"
        [owner] = await world.list(kinds.REPLICA_SET)
        assert meta.is_controlled_by(owner, found)
        assert len(await world.list(kinds.POD)) == 3


@pytest.mark.release
async def test_a_new_template_rolls_out_and_back_again() -> None:
    async with running() as world:
        world.run_pods()
        await world.make(kinds.DEPLOYMENT, deployment(3))
        await complete(world, 3)
        await world.patch(kinds.DEPLOYMENT, "web", spec_with("web:2"))
        found = await complete(world, 3)
        assert meta.annotations(found)[revisions.REVISION] == "2"

        async def only(image: str) -> bool:
            return images(await world.list(kinds.POD)) == {image}

        await world.until("all pods are new", lambda: only("web:2"))
        await world.patch(kinds.DEPLOYMENT, "web", spec_with("web:1"))
        found = await complete(world, 3)
        await world.until("all pods are old again", lambda: only("web:1"))
        assert meta.annotations(found)[revisions.REVISION] == "3"
        numbers = {
            meta.annotations(one)[revisions.REVISION] for one in await world.list(kinds.REPLICA_SET)
        }
        assert numbers == {"2", "3"}


@pytest.mark.ci
async def test_a_broken_template_stops_at_what_may_be_unavailable() -> None:
    async with running() as world:
        world.run_pods()
        await world.make(kinds.DEPLOYMENT, deployment(4))
        await complete(world, 4)
        world.ready = False
        await world.patch(kinds.DEPLOYMENT, "web", spec_with("web:broken"))
        found = await world.until_counts("web", updatedReplicas=2, availableReplicas=3)
        assert found["status"]["replicas"] == 5
        # A change of mind rolls over: the broken one gives way to the third.
        world.ready = True
        await world.patch(kinds.DEPLOYMENT, "web", spec_with("web:3"))
        await complete(world, 4)


async def test_a_replica_set_adopts_and_releases() -> None:
    async with running() as world:
        await world.make(kinds.POD, pod("orphan", nodeName=""))
        await world.make(kinds.REPLICA_SET, replica_set("r", 2))

        async def two_of_ours() -> bool:
            pods = await world.list(kinds.POD)
            owned = [one for one in pods if meta.controller_of(one)]
            return len(pods) == 2 and len(owned) == 2

        await world.until("the orphan is adopted and one more created", two_of_ours)
        await world.patch(kinds.POD, "orphan", {"metadata": {"labels": {"app": "other"}}})

        async def released() -> bool:
            return meta.controller_of(await world.get(kinds.POD, "orphan")) is None

        await world.until("the pod is released", released)

        async def replaced() -> bool:
            return len(await world.list(kinds.POD)) == 3

        await world.until("another takes its place", replaced)


async def test_pods_that_cannot_be_created_are_one_event_that_counts() -> None:
    async with running() as world:
        owner = replica_set("web", size=1)
        owner["spec"]["template"]["spec"]["serviceAccountName"] = "nobody"
        await world.make(kinds.REPLICA_SET, owner)

        async def failed_again() -> bool:
            events = await world.list(kinds.EVENT)
            failures = [event for event in events if event["reason"] == "FailedCreate"]
            return [event["count"] > 1 for event in failures] == [True]

        await world.until("one event counts the failures", failed_again)
