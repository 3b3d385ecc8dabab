"""A whole kubelet's work grows in proportion to its pods and probes."""

import asyncio
import cProfile
import pstats

import pytest

from podling.kube import kinds
from tests.node.hollow.controlled_runtime import ControlledRuntime
from tests.node.kubelet.builders import container_spec, pod
from tests.node.kubelet.virtual_node import Wire, clock, with_node

PROBE = {"exec": {"command": ["true"]}, "periodSeconds": 1}


async def calls_during(work):
    with cProfile.Profile() as profile:
        await work
    return pstats.Stats(profile).total_calls


def costs(pods, containers):
    """Return the calls that it takes to start the pods, to probe them, and to delete them."""
    specs = [container_spec(f"c{n}", readinessProbe=PROBE) for n in range(containers)]
    names = [f"p{number}" for number in range(pods)]

    async def use(node):
        async def start():
            for name in names:
                metadata = {"name": name, "namespace": "default"}
                await node.client.create(kinds.POD, pod(containers=specs) | {"metadata": metadata})
            await asyncio.sleep(5)

        async def delete():
            for name in names:
                await node.delete(0, name)
            await asyncio.sleep(5)

        node.runtime = ControlledRuntime(clock, pod_cidr="10.1.0.0/20")
        node.wire = Wire(node.runtime)
        await node.start(max_pods=pods)
        found = [await calls_during(start()), await calls_during(asyncio.sleep(3))]
        statuses = [each["status"] for each in (await node.client.list(kinds.POD)).items]
        ready = [one["ready"] for each in statuses for one in each["containerStatuses"]]
        assert ready == [True] * pods * containers
        found.append(await calls_during(delete()))
        assert not await node.leftovers()
        return found

    return with_node(use)


@pytest.mark.release
@pytest.mark.timeout(900)
@pytest.mark.parametrize(("few", "many"), [(11, 110), (110, 1000)])
def test_each_pod_costs_the_same_on_a_crowded_node(few, many):
    for little, much in zip(costs(few, 1), costs(many, 1), strict=True):
        assert much / many < 1.2 * little / few


@pytest.mark.release
def test_probing_costs_the_same_for_each_container_of_a_large_pod():
    assert costs(1, 50)[1] < 11 * costs(1, 5)[1]
