"""However many clients read in bulk, an iteration of the event loop stays short."""

import asyncio

import pytest

from podling.controlplane.store import requests as rq
from podling.controlplane.store.pacing import PER_ITERATION, Pacer


async def test_slices_go_in_order_and_cancelled_ones_are_skipped():
    pacer = Pacer()
    done = []

    async def work(number):
        await pacer.turn(PER_ITERATION // 2)
        done.append(number)

    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(work(number)) for number in range(7)]
        await asyncio.sleep(0)
        assert done == [0, 1]
        tasks[3].cancel()
    assert done == [0, 1, 2, 4, 5, 6]


async def test_a_short_read_overtakes_many_long_ones(member):
    await member.txn(rq.TxnRequest((), [rq.PutRequest(b"k%d" % n, b"") for n in range(128)]))
    done = []

    async def read(end):
        await member.range(rq.RangeRequest(b"k", end, serializable=True))
        done.append(end)

    await asyncio.gather(*map(read, [b"l"] * 200 + [b"k1"]))
    assert done.index(b"k1") < 50


@pytest.mark.parametrize("share", [1, 2, 5])
async def test_each_iteration_admits_as_many_slices_as_fill_it(share):
    pacer = Pacer()
    for _ in range(2):
        counts = set()
        async with asyncio.TaskGroup() as group:
            tasks = [
                group.create_task(pacer.turn(PER_ITERATION // share)) for _ in range(4 * share)
            ]
            for _ in range(10):
                await asyncio.sleep(0)
                counts.add(sum(each.done() for each in tasks))
        assert counts == {share, 2 * share, 3 * share, 4 * share}
