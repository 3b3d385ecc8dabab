"""Definitions cost the same however many there are, and nothing once they are deleted.

The controllers run too, as they do in a replica: they follow every kind that is served.
"""

import asyncio
import cProfile
import gc
import pstats
from collections import Counter
from dataclasses import replace

import pytest

from podling.kube.kinds import CUSTOM_RESOURCE_DEFINITION, Kind
from podling.simulate.cluster.world import World
from tests.controlplane.apiserver.custom_resources.definitions import version
from tests.controlplane.controllers.simulated import CALM, simulated

KEPT_FOR_A_KIND = {
    "Informer", "Reflector", "Subscriptions", "KindCache", "Watchers", "Watcher", "Resource",
    "VersionSchema", "Structural", "Rules", "Counter", "Histogram",
}  # fmt: skip


def widget(number, groups):
    return Kind(f"g{number % groups}.example.com", "v1", f"Widget{number}", f"w{number}s", True)


async def define(user, kind):
    names = {"plural": kind.plural, "kind": kind.kind}
    spec = {"group": kind.group, "scope": "Namespaced", "names": names, "versions": [version()]}
    await user.create(CUSTOM_RESOURCE_DEFINITION, kind.resource, spec)
    await asyncio.sleep(0.01)  # On the simulated clock: until all that follows from it is done.
    await user.create(kind, "a", {"replicas": 1})
    assert len((await user.client.list(kind)).items) == 1


async def undefine(user, kind):
    await user.client.delete(CUSTOM_RESOURCE_DEFINITION, kind.resource)
    await asyncio.sleep(0.05)


def calls_to_create_and_to_delete(count, groups):
    calls = []

    async def scenario(user):
        await define(user, widget(count, groups))  # Whatever is done only once.
        for step in (define, undefine):
            with cProfile.Profile() as profile:
                for number in range(count):
                    await step(user, widget(number, groups))
            calls.append(pstats.Stats(profile).total_calls)
        assert len((await user.client.list(CUSTOM_RESOURCE_DEFINITION)).items) == 1

    World(replace(CALM, nodes=0)).run(scenario)
    return calls


@pytest.mark.slow
@pytest.mark.parametrize("groups", [1, 1000])
def test_ten_times_as_many_definitions_cost_at_most_twelve_times_as_much(groups):
    few, many = (calls_to_create_and_to_delete(count, groups) for count in (20, 200))
    assert many[0] <= 12 * few[0]
    assert many[1] <= 12 * few[1]


@simulated()
async def test_a_deleted_definition_is_freed_without_the_cycle_collector(user):
    """A replica freezes its old objects, so a cycle among them would never be freed."""

    async def alive_after(numbers):
        for number in numbers:
            await define(user, widget(number, 1000))
            await undefine(user, widget(number, 1000))
        await asyncio.sleep(5)
        # The simulated loop lets go of finished tasks only when many new ones come.
        await asyncio.gather(*(asyncio.sleep(0) for _ in range(1000)))
        names = (type(each).__name__ for each in gc.get_objects())
        return Counter(name for name in names if name in KEPT_FOR_A_KIND)

    gc.collect()
    gc.disable()
    try:
        before = await alive_after(range(3))
        after = await alive_after(range(3, 13))
    finally:
        gc.enable()
    assert {name: count for name, count in (after - before).items() if count >= 10} == {}
