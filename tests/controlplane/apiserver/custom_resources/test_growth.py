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
from podling.kube.objects import errors
from podling.tools.simulate.cluster.world import World
from tests.controlplane.apiserver.custom_resources.definitions import version
from tests.controlplane.controllers.simulated import CALM
from tests.controlplane.controllers.world import running

pytestmark = pytest.mark.release

KEPT_FOR_A_KIND = {
    "Informer", "Reflector", "Subscriptions", "KindCache", "Watchers", "Watcher", "Resource",
    "VersionSchema", "Structural", "Rules", "Counter", "Histogram",
}  # fmt: skip


def widget(number, groups):
    return Kind(f"g{number % groups}.example.com", "v1", f"Widget{number}", f"w{number}s", True)


def definition(kind):
    names = {"plural": kind.plural, "kind": kind.kind}
    spec = {"group": kind.group, "scope": "Namespaced", "names": names, "versions": [version()]}
    return {"metadata": {"name": kind.resource}, "spec": spec}


def widget_object(kind):
    return {
        "apiVersion": kind.api_version,
        "kind": kind.kind,
        "metadata": {"name": "a"},
        "spec": {},
    }


async def define(user, kind):
    await user.client.create(CUSTOM_RESOURCE_DEFINITION, definition(kind))
    await asyncio.sleep(0.01)  # On the simulated clock: until all that follows from it is done.
    await user.client.create(kind, widget_object(kind), "default")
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


@pytest.mark.parametrize("groups", [1, 1000])
def test_ten_times_as_many_definitions_cost_at_most_twelve_times_as_much(groups):
    few, many = (calls_to_create_and_to_delete(count, groups) for count in (20, 200))
    assert many[0] <= 12 * few[0]
    assert many[1] <= 12 * few[1]


async def test_a_deleted_definition_is_freed_without_the_cycle_collector():
    """A replica freezes its old objects, so a cycle among them would never be freed."""

    def alive():
        names = (type(each).__name__ for each in gc.get_objects() if type(each) is not Counter)
        return Counter(name for name in names if name in KEPT_FOR_A_KIND)

    async def come_and_go(world, kind):
        await world.client.create(CUSTOM_RESOURCE_DEFINITION, definition(kind))
        await world.until("it is served", lambda: is_served(world, kind))
        await world.client.create(kind, widget_object(kind), "default")
        await world.client.delete(CUSTOM_RESOURCE_DEFINITION, kind.resource)
        await world.until(
            "it is gone", lambda: world.gone(CUSTOM_RESOURCE_DEFINITION, kind.resource)
        )

    async with running() as world:
        await world.until_all_controllers_run()
        await come_and_go(world, widget(10, 1000))
        gc.collect()
        gc.disable()
        try:
            before = alive()
            for number in range(10):
                await come_and_go(world, widget(number, 1000))

            async def freed():
                return max((alive() - before).values(), default=0) < 5

            # The last kind is still served for a moment after its definition has gone.
            await world.until("what the kinds needed is freed", freed)
        finally:
            gc.enable()


async def is_served(world, kind):
    try:
        return await world.list(kind) == []
    except errors.NotFound:
        return False
