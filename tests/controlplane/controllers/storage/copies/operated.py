"""Tests on a simulated cluster of machines without faults, whose pod writes to two volumes."""

import asyncio
import inspect
from dataclasses import replace

from podling.kube import kinds
from podling.kube.objects import meta, pod_state
from podling.tools.simulate.cluster.volume_mishaps import Operator
from podling.tools.simulate.cluster.world import World, WorldConfig

CALM = WorldConfig(replicas=1, max_nodes=3, heartbeat=30, has_disks=True)


def operated(*, deploys=True, **changes):
    """Decorates a test whose first parameter is an `Operator`."""

    def decorate(test):
        def run(**arguments):
            world = World(replace(CALM, **changes))

            async def scenario(user):
                operator = Operator(user, world)
                if deploys:
                    await operator.deploy()
                    await recorded_copy(operator)
                await test(operator, **arguments)

            world.run(scenario)

        _, *parameters = inspect.signature(test).parameters.values()
        run.__signature__ = inspect.Signature(parameters)
        return run

    return decorate


async def recorded_copy(operator):
    await operator.until("a copy is recorded", lambda: operator.record("wal").holder)


async def writes_on(operator, node, seconds=30):
    await operator.until(f"{node} has it", lambda: operator.disks.drives[node].mounts, seconds)


def age(operator, claim="data"):
    """Return the seconds since the recorded holder's copy was last equal to the volume."""
    drive = operator.disks.drives[operator.record(claim).holder]
    return asyncio.get_running_loop().time() - drive.equal_at[meta.name(operator.volume(claim))]


def others(operator):
    """The holder, and the node that has nothing."""
    holder = operator.record().holder
    (third,) = operator.disks.drives.keys() - {operator.owner, holder}
    return holder, third


def pods_on(operator, node):
    pods = operator.user.state.of(kinds.POD)
    return [pod for pod in pods if pod_state.node_name(pod) == node]


async def annotate(operator, claim, value, key="podling.io/copy-interval"):
    patch = {"metadata": {"annotations": {key: value}}}
    await operator.user.client.patch(kinds.PERSISTENT_VOLUME_CLAIM, claim, patch, "default")
