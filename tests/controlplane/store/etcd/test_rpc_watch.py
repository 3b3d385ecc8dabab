"""The requests of a watch stream, and the pace at which they are read and answered."""

import asyncio
from contextlib import aclosing

import pytest

from podling.controlplane.etcdpb import rpc_pb2
from podling.controlplane.store import errors
from podling.controlplane.store.machine import commands
from podling.controlplane.store.watch_streams import MAX_BACKLOG
from tests.controlplane.store.etcd.direct import DirectClient, messages, watch
from tests.controlplane.store.simulated import PUT, cluster, iterations
from tests.virtual_time import in_virtual_time


@in_virtual_time
async def test_each_request_is_answered_in_turn_and_an_error_ends_the_stream():
    async def requests():
        for fields in [
            {"create_request": {"key": b"a", "watch_id": 4}},
            {},
            {"progress_request": {}},
            {"cancel_request": {"watch_id": 4}},
        ]:
            yield rpc_pb2.WatchRequest(**fields)
            await asyncio.sleep(0.1)
        raise errors.RequestTooLarge

    async with cluster(1) as (_, server), asyncio.timeout(5):
        stream = DirectClient(server.store).stream("Watch/Watch", requests())
        for expected in [(4, True, False), (-1, False, False), (4, False, True)]:
            found = await anext(stream)
            assert (found.watch_id, found.created, found.canceled) == expected
        with pytest.raises(errors.RequestTooLarge):
            await anext(stream)


@in_virtual_time
async def test_requests_are_not_read_far_ahead_of_the_responses():
    async with cluster(1) as (_, server):
        requests = messages([watch(key=b"a")] * 2 * MAX_BACKLOG)
        stream = DirectClient(server.store).stream("Watch/Watch", requests)
        async with aclosing(requests), aclosing(stream):
            await anext(stream)
            await asyncio.sleep(0.1)
            assert MAX_BACKLOG <= server.store.status().watchers <= MAX_BACKLOG + 2
        assert server.store.status().watchers == 0


@in_virtual_time
async def test_many_streams_are_woken_over_several_iterations():
    async with cluster(1) as (_, server):
        client = DirectClient(server.store)
        streams = [client.stream("Watch/Watch", messages([watch(key=b"a")])) for _ in range(80)]
        await asyncio.gather(*map(anext, streams))
        events = asyncio.gather(*map(anext, streams))
        await asyncio.sleep(0.1)
        server.machine.apply(99, 1, commands.encode(PUT))
        assert await iterations(events) >= 10
        for stream in streams:
            await stream.aclose()
