"""Plays scenarios in the simulation, and fails unless it comes to rest after each step."""

import asyncio

import pytest

from podling.tools.simulate.cluster.world import World, WorldConfig
from tests.twin import generator, sides
from tests.twin.stage import Cluster, Stage

HEARTBEAT = 3600
QUIET_SECONDS = 15
MOST_SECONDS = 1500
WRITES_FOR_EACH_POD = 40
"""The most that a step may cost for each pod that it concerns, with its Service and its claim."""


class Meter:
    """Cancels the current task at the write that exceeds a step's budget, even in a hot loop."""

    def __init__(self, world):
        self._trace = world.trace
        self._task = asyncio.current_task()
        self._step = ""
        self._left = float("inf")
        world.state.observers.append(self._count)

    def allow(self, step, pods):
        self._step = step
        self._left = WRITES_FOR_EACH_POD * (pods + generator.MOST_REPLICAS)

    def _count(self, _before, _after):
        self._left -= 1
        if self._left == -1:
            last = "\n".join(map(str, self._trace.lines[-20:]))
            self._task.cancel(f"too many writes after {self._step}\n{last}")


async def rest(stage, seconds):
    async with asyncio.timeout(MOST_SECONDS):
        before = None
        while before != stage.changes:
            before = stage.changes
            await asyncio.sleep(seconds)


def play(*scenarios):
    """Return the stages of the scenarios, each with its objects after the last step."""
    stages = []
    world = World(WorldConfig(replicas=1, nodes=0, max_nodes=0, heartbeat=HEARTBEAT))

    async def run(user):
        api = world.new_api_server()
        await api.start()
        async with Cluster(await sides.Side.of(api), user.clock).running(HEARTBEAT) as cluster:
            meter = Meter(world)
            for scenario in scenarios:
                stage = Stage(cluster, scenario, f"twin{len(stages):05}")
                stages.append(stage)
                await stage.begin()
                for number, steps in enumerate(scenario.steps(), 1):
                    step = f"step {number} of {scenario.name}:\n{scenario.script}"
                    meter.allow(step, len(stage.of("Pod")))
                    await stage.take(steps)
                    await rest(stage, QUIET_SECONDS)
                await rest(stage, 10 * QUIET_SECONDS)  # A slow loop is a loop too.
                meter.allow(f"the end of {scenario.name}", len(stage.of("Pod")))
                await stage.end()

    try:
        world.run(run)
    except asyncio.CancelledError as error:
        pytest.fail(str(error), pytrace=False)
    return stages
