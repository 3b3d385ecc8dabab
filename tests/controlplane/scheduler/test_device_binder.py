"""Pods with ResourceClaims, before the real API server, scheduler and controllers."""

from collections.abc import AsyncIterator
from dataclasses import replace

import orjson
import pytest

from podling.controlplane.apiserver.storage.memory_storage import MemoryStorage
from podling.kube import kinds
from podling.kube.objects import meta, resource_claims
from podling.kube.objects.meta import Object
from tests.controlplane.controllers.world import CONFIG, World, running
from tests.controlplane.scheduler.devices.objects import GPUS, a_claim, a_slice, gpu, typed
from tests.controlplane.scheduler.objects import node, pod
from tests.controlplane.scheduler.rig import bound, make, refused, reported, scheduling_with

TEMPLATE = typed("ResourceClaimTemplate", "gpu", {"spec": a_claim()["spec"]}, namespace="default")
NO_DEVICE = "0/2 nodes are available: 2 cannot allocate all claims. still not schedulable,"


def user(name: str, **source: str) -> Object:
    tolerations = [{"operator": "Exists"}]
    return pod(name, resourceClaims=[{"name": "gpu", **source}], tolerations=tolerations)


@pytest.fixture
async def world() -> AsyncIterator[World]:
    config = replace(CONFIG, node_monitor_grace_period=600)
    async with running(config) as world, scheduling_with(world.client):
        await make(world.client, node("n1"), node("n2"))
        yield world


async def test_a_pod_waits_for_all_that_its_claim_needs_and_leaves_its_device_to_the_next(
    world: World,
) -> None:
    client = world.client
    await make(client, user("first", resourceClaimTemplateName="gpu"))
    [why] = await reported(client, "FailedResourceClaimCreation")
    assert why == 'PodResourceClaim gpu: resource claim template "gpu" not found'
    await make(client, TEMPLATE)
    no_class = "0/2 nodes are available: request gpu: device class gpus does not exist."
    await refused(client, "first", no_class)
    await make(client, GPUS)
    await refused(client, "first", NO_DEVICE)
    await make(client, a_slice(gpu("a"), node="n2"))
    await bound(client, first="n2")
    [claim] = await world.list(kinds.RESOURCE_CLAIM)
    assert [each["name"] for each in resource_claims.consumers(claim)] == ["first"]

    await make(client, user("second", resourceClaimTemplateName="gpu"))
    await refused(client, "second", NO_DEVICE)
    done = {"status": {"phase": "Succeeded"}}
    await client.patch(kinds.POD, "first", done, "default", subresource="status")
    await bound(client, second="n2")
    await world.until("its claim goes", lambda: world.gone(kinds.RESOURCE_CLAIM, meta.name(claim)))


@pytest.mark.release
async def test_pods_that_are_decided_at_once_share_a_claim_but_never_a_device(world: World) -> None:
    client = world.client
    sharing = [user(f"shares{number}", resourceClaimName="claim") for number in range(4)]
    own = [user(f"own{number}", resourceClaimTemplateName="gpu") for number in range(3)]
    slices = [a_slice(gpu("a"), gpu("b"), node=name) for name in ("n1", "n2")]
    await make(client, TEMPLATE, a_claim(), *sharing, *own, *slices, GPUS)
    await bound(client, **{meta.name(each): "" for each in (*sharing, *own)})
    nodes = {meta.name(each): each["spec"]["nodeName"] for each in await world.list(kinds.POD)}
    devices = set()
    for claim in await world.list(kinds.RESOURCE_CLAIM):
        [result] = claim["status"]["allocation"]["devices"]["results"]
        devices.add((result["pool"], result["device"]))
        for consumer in resource_claims.consumers(claim):
            assert nodes.pop(consumer["name"]) == result["pool"]
    assert (len(devices), nodes) == (4, {})

    async def is_released() -> bool:
        claim = await world.get(kinds.RESOURCE_CLAIM, "claim")
        return not (claim.get("status") or meta.finalizers(claim))

    for each in sharing:
        assert not await is_released()
        await client.delete(kinds.POD, meta.name(each), "default", grace_period_seconds=0)
    await world.until("the claim is released", is_released)


@pytest.mark.release
async def test_an_unused_allocation_that_keeps_a_pod_from_every_node_is_replaced(
    world: World,
) -> None:
    shared = gpu("a", allowMultipleAllocations=True)
    await make(world.client, GPUS, a_claim(), a_slice(shared, node="n2"))
    gone = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["gone"]}]}
    stale = {"status": {"allocation": {"nodeSelector": {"nodeSelectorTerms": [gone]}}}}
    await world.client.patch(kinds.RESOURCE_CLAIM, "claim", stale, "default", subresource="status")
    await make(world.client, user("late", resourceClaimName="claim"))
    await bound(world.client, late="n2")


@pytest.mark.release
@pytest.mark.parametrize(
    ("key", "spec"),
    [
        ("resourceslices/odd", a_slice(gpu("a", consumesCounters=[{"counterSet": "a"}]))["spec"]),
        ("devicetaintrules/odd", {"deviceSelector": {}}),
    ],
    ids=["slice", "taint rule"],
)
async def test_what_is_stored_and_cannot_be_read_costs_only_itself(key: str, spec: Object) -> None:
    """Such as one that another version accepted."""
    storage = MemoryStorage()
    odd = {"metadata": {"name": "odd", "uid": "1"}, "spec": spec}
    await storage.put(f"/registry/{key}".encode(), orjson.dumps(odd), expected_revision=0)
    config = replace(CONFIG, node_monitor_grace_period=600)
    async with running(config, storage=storage) as world, scheduling_with(world.client):
        await make(world.client, node("n2"), GPUS, a_claim(), a_slice(gpu("b"), node="n2"))
        await make(world.client, user("wants", resourceClaimName="claim"))
        await bound(world.client, wants="n2")
