"""When streams that require a leader end."""

import asyncio
import math

import pytest

from podling.controlplane.store import errors
from podling.controlplane.store.etcd.leader_guard import LeaderGuard
from tests.controlplane.store.simulated import cluster, takes
from tests.controlplane.store.watch_world import World
from tests.virtual_time import in_virtual_time


@in_virtual_time
async def test_guarded_streams_end_together_and_later_ones_get_the_whole_time_again():
    async with cluster(1) as (_, server):
        guard = LeaderGuard(server.store.members, 4)
    now = asyncio.get_running_loop().time()
    await asyncio.sleep(math.ceil(now) - now)  # Whole seconds add up without rounding.
    for _ in range(2):
        first, second, released = (World() for _ in range(3))
        with takes(4), guard.guarded(first.stream):
            with guard.guarded(released.stream):
                await asyncio.sleep(1.5)
            with guard.guarded(second.stream), pytest.raises(errors.NoLeader):
                await second.next()
        assert (first.closed, released.closed) == (1, 0)
        await asyncio.sleep(10)
