"""Many watch streams wake in turns, but none waits for long."""

import asyncio
from functools import partial

import pytest

from podling.controlplane.store.etcd.turns import MAX_WAIT, PER_ITERATION, Turns
from tests.waiting import until


@pytest.mark.parametrize(("busy", "at_first"), [(0, PER_ITERATION), (MAX_WAIT, 100)])
async def test_all_wake_in_order_and_at_once_if_they_are_overdue(busy, at_first) -> None:
    now, woken = 0, []
    turns = Turns(lambda: now)
    for number in range(100):
        turns.add(lambda number=number: woken.append(number))
    now += busy
    await asyncio.sleep(0)

    assert len(woken) == at_first
    await until(lambda: woken == list(range(100)), "all have woken")


async def test_only_those_that_have_waited_a_quarter_of_a_second_wake_out_of_turn():
    woken = []
    turns = Turns(iter([0] * 20 + [0.01] * 20 + [0.25] * 9).__next__)
    for number in range(40):
        turns.add(partial(woken.append, number))
    for count in (20, 28, 36, 40):
        await asyncio.sleep(0)
        assert woken == list(range(count))
