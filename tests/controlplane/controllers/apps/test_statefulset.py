"""The retention policy of claims holds whatever the cache has seen."""

import pytest

from podling.kube.kinds import EVENT, POD, STATEFUL_SET
from podling.kube.kinds import PERSISTENT_VOLUME_CLAIM as CLAIM
from podling.kube.objects import meta
from podling.simulate.cluster.scenarios import specs
from tests.controlplane.controllers.world import ControllersTransport, World, running


async def create_set(world: World) -> None:
    spec = specs.workload(
        "db",
        volumeClaimTemplates=[{"metadata": {"name": "data"}, "spec": specs.claim()}],
        persistentVolumeClaimRetentionPolicy={"whenScaled": "Delete", "whenDeleted": "Delete"},
    )
    await world.make(STATEFUL_SET, {"metadata": {"name": "db"}, "spec": spec})

    async def has_pod() -> bool:
        return not await world.gone(POD, "db-0")

    await world.until("the pod exists", has_pod)


async def is_owned_by(world: World, name: str) -> bool:
    owners = meta.owner_references(await world.get(CLAIM, "data-db-0"))
    return [one["name"] for one in owners] == [name]


async def test_a_claim_that_is_not_cached_gets_its_owners(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ControllersTransport, "unwatched", CLAIM.plural)
    async with running() as world:
        await create_set(world)
        assert await is_owned_by(world, "db")
        await world.patch(STATEFUL_SET, "db", {"spec": {"replicas": 0}})
        await world.until("the pod is gone", lambda: world.gone(POD, "db-0"))
        assert await is_owned_by(world, "db-0")


async def test_scaling_down_takes_the_claim_of_a_pod_that_is_terminating(cluster: World) -> None:
    await create_set(cluster)
    await cluster.patch(POD, "db-0", {"metadata": {"finalizers": ["example.com/hold"]}})
    await cluster.client.delete(POD, "db-0", "default")
    await cluster.patch(STATEFUL_SET, "db", {"spec": {"replicas": 0}})
    await cluster.until("the pod owns its claim", lambda: is_owned_by(cluster, "db-0"))


async def test_a_claim_that_is_going_holds_up_its_pod_and_later_ones(cluster: World) -> None:
    held = {"name": "data-db-0", "finalizers": ["example.com/hold"]}
    await cluster.make(CLAIM, {"metadata": held, "spec": specs.claim()})
    await cluster.client.delete(CLAIM, "data-db-0", "default")
    claims = [{"metadata": {"name": "data"}, "spec": specs.claim()}]
    spec = specs.workload("db", replicas=2, podManagementPolicy="Parallel")
    await cluster.make(
        STATEFUL_SET, {"metadata": {"name": "db"}, "spec": spec | {"volumeClaimTemplates": claims}}
    )

    async def is_reported() -> bool:
        return any("data-db-0 is being deleted" in e["message"] for e in await cluster.list(EVENT))

    await cluster.until("the set has an Event", is_reported)
    assert not await cluster.list(POD)


async def test_the_event_about_a_pod_that_cannot_be_created_has_its_name(cluster: World) -> None:
    spec = specs.workload("db")
    spec["template"]["spec"]["priorityClassName"] = "missing"
    await cluster.make(STATEFUL_SET, {"metadata": {"name": "db"}, "spec": spec})

    async def failures() -> list[str]:
        return [e["message"] for e in await cluster.list(EVENT) if e["reason"] == "FailedCreate"]

    await cluster.until("the set has an Event", failures)
    assert 'pods "db-0" is forbidden' in (await failures())[0]


@pytest.mark.parametrize("has_claim", [False, True])
async def test_no_claim_is_owned_while_a_foreign_pod_has_the_name(
    cluster: World, has_claim
) -> None:
    foreign = specs.workload("other")["template"]["spec"]
    await cluster.make(POD, {"metadata": {"name": "db-0"}, "spec": foreign})
    if has_claim:
        await cluster.make(CLAIM, {"metadata": {"name": "data-db-0"}, "spec": specs.claim()})
    await create_set(cluster)

    async def is_synced() -> bool:
        return "observedGeneration" in (await cluster.get(STATEFUL_SET, "db"))["status"]

    await cluster.until("the set was synced", is_synced)
    assert not meta.owner_references(await cluster.get(CLAIM, "data-db-0"))
    await cluster.client.delete(POD, "db-0", "default")
    await cluster.until("the set owns the claim", lambda: is_owned_by(cluster, "db"))
