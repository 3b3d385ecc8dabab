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
