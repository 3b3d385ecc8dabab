"""The leader forgets history by itself."""

import asyncio

from podling.controlplane.store import requests as rq
from podling.controlplane.store.compactor import Compactor
from podling.tools.simulate.api_server import report_death
from tests.controlplane.store.etcd.direct import DirectClient
from tests.controlplane.store.simulated import PUT, cluster
from tests.virtual_time import in_virtual_time


async def compacting(server, mode, retention):
    compactor = Compactor(mode, retention, server.store, report_death)
    await compactor.start()
    return compactor


@in_virtual_time
async def test_only_the_leader_compacts_and_only_once_for_each_revision():
    async with cluster() as (_, leader, follower, _):
        await leader.store.put(PUT)
        before = leader.replica.applied_index
        for server, retention, oldest in [(follower, 1, -1), (leader, 0, -1), (leader, 1, 2)]:
            compactor = await compacting(server, "periodic", retention)
            await asyncio.sleep(0.9)
            assert follower.store.compact_revision == -1
            await asyncio.sleep(2)
            assert follower.store.compact_revision == oldest
            await compactor.stop()
        assert leader.replica.applied_index == before + 1


@in_virtual_time
async def test_revisions_are_compacted_every_five_minutes_until_the_store_stops():
    async with cluster(1, pace=100, housekeeping_interval=100) as (_, server):
        await server.store.put(PUT)
        await compacting(server, "revision", 1)
        await asyncio.sleep(1)
        await server.store.put(PUT)
        for seconds, oldest in [(298.5, 1), (1, 2)]:
            await asyncio.sleep(seconds)
            assert server.store.compact_revision == oldest
        await server.stop()
        await asyncio.sleep(300)


@in_virtual_time
async def test_what_a_client_has_compacted_is_not_tried_again():
    async with cluster(1) as (_, server):
        await server.store.compact(rq.CompactionRequest(1))
        before = server.replica.applied_index
        compactor = await compacting(server, "periodic", 1)
        await asyncio.sleep(3)
        await compactor.stop()
        assert server.replica.applied_index == before + 1


@in_virtual_time
async def test_a_refused_compaction_is_tried_at_the_next_look():
    async with cluster(1) as (_, server):
        compactor = await compacting(server, "periodic", 1)
        for action, seconds, oldest in [("ACTIVATE", 1.3, -1), ("DEACTIVATE", 0.2, 1)]:
            await DirectClient(server.store).ask("Alarm", action=action, alarm="CORRUPT")
            await asyncio.sleep(seconds)
            assert server.store.compact_revision == oldest
        await compactor.stop()
