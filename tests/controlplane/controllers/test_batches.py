"""Writes go out in growing batches, and stop at a failure."""

import asyncio
from collections import Counter

import pytest

from podling.controlplane.controllers import batches
from podling.kube.objects.errors import ApiError
from tests.virtual_time import in_virtual_time


@pytest.mark.parametrize(
    ("failing", "sizes"), [(None, [1, 2, 4, 8, 16, 32, 64, 64, 9]), (4, [1, 2, 4])]
)
@in_virtual_time
async def test_batches_double_up_to_the_requests_that_may_be_in_flight(failing, sizes):
    started, error = {}, ApiError("no")

    async def write(item):
        started[item] = asyncio.get_running_loop().time()
        await asyncio.sleep(1)
        if item == failing:
            raise error

    assert await batches.slow_start(range(200), write, "test") is (failing and error)
    assert list(Counter(started.values()).values()) == sizes
    assert list(started) == list(range(sum(sizes)))


@in_virtual_time
async def test_a_failure_stops_writes_in_turn_but_not_concurrent_ones():
    async def write(item):
        tried.append(item)
        if item:
            raise ApiError(str(item))

    tried = []
    assert await batches.in_turn([0, 0], write) is None
    assert str(await batches.in_turn([0, 1, 2], write)) == "1"
    assert str(await batches.all_of([0, 3, 4], write, "test")) == "3"
    assert tried == [0, 0, 0, 1, 0, 3, 4]


@in_virtual_time
async def test_fewer_large_objects_are_written_at_once():
    async def write(item):
        started.append(asyncio.get_running_loop().time())
        await asyncio.sleep(1)

    large = {"data": "x" * 100_000}
    for items, like in (([large] * 12, None), (range(12), large)):
        started = []
        await batches.slow_start(items, write, "test", like)
        assert list(Counter(started).values()) == [1, 2, 4, 5]
        started = []
        await batches.all_of(items, write, "test", like)
        assert list(Counter(started).values()) == [5, 5, 2]
