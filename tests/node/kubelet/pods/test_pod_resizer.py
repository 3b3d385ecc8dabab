"""Resizing in place, on a node with four cores."""

import asyncio

import pytest

from podling.kube import kinds
from podling.node.cripb import api_pb2 as cri
from tests.node.kubelet.builders import container_spec, pod
from tests.node.kubelet.virtual_node import on_virtual_node

RESTART_FOR_MEMORY = [{"resourceName": "memory", "restartPolicy": "RestartContainer"}]


def app(cpu: str = "1", memory: str = "64Mi", name: str = "app"):
    amounts = {"cpu": cpu, "memory": memory}
    return container_spec(
        name, resources={"requests": amounts, "limits": amounts}, resizePolicy=RESTART_FOR_MEMORY
    )


async def resize(node, *containers, name: str = "web") -> None:
    patch = {"spec": {"containers": containers}}
    await node.client.patch(kinds.POD, name, patch, "default", subresource="resize")
    await asyncio.sleep(1)


async def shown(node, after: float = 0) -> list[object]:
    """Return the first container's limits and restarts, and what keeps a resize from its end."""
    status = await node.status(after)
    first = status["containerStatuses"][0]
    limits = first["resources"]["limits"]
    reasons = [c.get("reason", c["type"]) for c in status["conditions"] if "Resize" in c["type"]]
    return [limits["cpu"], limits["memory"], first["restartCount"], *reasons]


@on_virtual_node
async def test_only_a_resource_whose_policy_says_so_restarts_the_container(node) -> None:
    node.runtime.stubborn.add("app")
    await node.run(pod(container=app(), restartPolicy="OnFailure"))
    await resize(node, app("2"))
    assert await shown(node) == ["2", "64Mi", 0]
    assert node.runtime.container("web", "app").status.resources.linux.cpu_quota == 200_000
    await resize(node, app("2", "128Mi"))
    assert await shown(node) == ["2", "64Mi", 0, "PodResizeInProgress"]
    node.runtime.exit("web", "app", 0)  # Otherwise the end of a pod that restarts OnFailure.
    assert await shown(node, 5) == ["2", "128Mi", 1]
    assert node.wire.times("UpdateContainerResources") == [5]
    assert node.wire.times("UpdatePodSandboxResources") == [5, 7]


@pytest.mark.ci
@on_virtual_node
async def test_a_resize_waits_for_room_also_across_a_restart_of_the_kubelet(node) -> None:
    for name in ("other", "web"):
        await node.run(pod(name=name, container=app()))
    await node.stop()
    await resize(node, app("4"))
    for cores, reason in (("3", "Infeasible"), ("4", "Deferred")):
        await node.stop()
        await node.start(capacity=node.config.capacity | {"cpu": cores})
        assert await shown(node, 5) == ["1", "64Mi", 0, reason]
    await node.delete(2, "other")
    assert await shown(node) == ["4", "64Mi", 0]


@pytest.mark.ci
@on_virtual_node
async def test_a_resize_that_was_taken_back_keeps_no_other_waiting(node) -> None:
    for name, cores in (("big", "2"), ("other", "1"), ("web", "1")):
        await node.run(pod(name=name, container=app(cores)), 0.1)
    for name, cores in (("other", "2"), ("web", "2"), ("other", "1")):
        await resize(node, app(cores), name=name)
    await node.delete(3, "big")
    assert await shown(node) == ["2", "64Mi", 0]


@on_virtual_node
async def test_a_newer_resize_follows_at_once_and_one_without_effect_every_two_seconds(
    node,
) -> None:
    await node.run(pod(container=app()))
    node.wire.answers["UpdateContainerResources"] = cri.UpdateContainerResourcesResponse()
    node.wire.delays["UpdateContainerResources"] = 3
    for cores in "23":
        await resize(node, app(cores))
    await asyncio.sleep(10)
    node.runtime.stubborn.add("app")
    await node.delete(10)
    assert node.wire.times("UpdateContainerResources") == [5, 8, 13]
