"""Resizing in place, on a node with two cores."""

from collections.abc import AsyncIterator

import pytest

from podling.kube import kinds
from podling.kube.objects import conditions
from podling.kube.objects.meta import Object
from podling.node.kubelet.planning.resize import IN_PROGRESS, PENDING
from tests.node.kubelet.builders import container_spec, pod
from tests.node.kubelet.certificates import Certificates
from tests.node.kubelet.node_harness import Node, condition, node, restarts_of

RESTART_FOR_MEMORY = [{"resourceName": "memory", "restartPolicy": "RestartContainer"}]


def sized(cpu: str = "500m", memory: str = "64Mi") -> Object:
    amounts = {"cpu": cpu, "memory": memory}
    return {"requests": amounts, "limits": amounts}


def app(resources: Object) -> Object:
    return container_spec(resources=resources, resizePolicy=RESTART_FOR_MEMORY)


@pytest.fixture
async def small(certificates: Certificates) -> AsyncIterator[Node]:
    """It runs the pod `web`."""
    async with node(certificates, capacity={"cpu": "2"}) as made:
        await made.ready()
        await made.create(pod(container=app(sized()), restartPolicy="OnFailure"))
        await made.until_ready()
        yield made


async def resize(on: Node, resources: Object) -> None:
    patch = {"spec": {"containers": [app(resources)]}}
    await on.client.patch(kinds.POD, "web", patch, "default", subresource="resize")


async def until_resized(on: Node, resources: Object) -> Object:
    def done(found: Object) -> bool:
        (status,) = found["status"]["containerStatuses"]
        busy = condition(found, PENDING) or condition(found, IN_PROGRESS)
        return status["resources"] == resources and "running" in status["state"] and not busy

    return await on.until_pod(done, "the resize")


async def until_reason(on: Node, kind: str, reason: str) -> Object:
    """Returns the container's status."""

    def holds(found: Object) -> bool:
        return (conditions.find(found["status"]["conditions"], kind) or {}).get("reason") == reason

    status: Object = (await on.until_pod(holds, reason))["status"]["containerStatuses"][0]
    return status


def quota(on: Node) -> int:
    return on.runtime.container("web", "app").status.resources.linux.cpu_quota


async def test_only_a_resource_whose_policy_says_so_restarts_the_container(small: Node) -> None:
    await resize(small, sized("1"))
    assert restarts_of(await until_resized(small, sized("1"))) == 0
    assert quota(small) == 100_000
    small.runtime.stubborn.add("app")
    await resize(small, sized("1", "128Mi"))
    await small.until_event("Killing")
    small.runtime.exit("web", "app", 0)  # Otherwise the end of a pod that restarts OnFailure.
    assert restarts_of(await until_resized(small, sized("1", "128Mi"))) == 1


async def test_a_resize_waits_for_room_also_across_a_restart_of_the_kubelet(small: Node) -> None:
    await small.create(pod(name="other", container=app(sized("1"))))
    await small.until_running("other")
    await small.stop_kubelet()
    await resize(small, sized("2"))
    before, small.changes = small.changes, {"capacity": {"cpu": "1500m"}}
    await small.ready()
    await until_reason(small, PENDING, "Infeasible")
    await small.stop_kubelet()
    small.changes = before
    await small.ready()
    status = await until_reason(small, PENDING, "Deferred")
    assert (status["allocatedResources"]["cpu"], quota(small)) == ("500m", 50_000)
    await small.client.delete(kinds.POD, "other", "default")
    await until_resized(small, sized("2"))
