"""When a silent shim counts as hung."""

import asyncio
import itertools

import pytest

from podling.node.runtime.cri.shim_watchdog import ShimWatchdog
from podling.node.runtime.shim.process_table import Stat
from tests.virtual_time import in_virtual_time


def watching(states, ticks=0):
    """Return a watchdog and its pings. The process goes through `states`, and `?` hides it."""
    stats = (
        None if state == "?" else Stat(1, state, 0, 0, number * ticks, 0)
        for number, state in enumerate(itertools.cycle(states))
    )
    pings = []
    return ShimWatchdog(lambda: pings.append(1), lambda: next(stats)), pings


@pytest.mark.parametrize(
    ("states", "ticks", "owes_answer", "seconds"),
    [
        ("T", 0, False, 4),
        ("S", 0, True, 4),
        ("S", 1, True, 30),
        ("SSSR", 0, True, 30),
        ("R", 0, False, 30),
        ("D", 0, False, 30),
        ("?", 0, False, 30),
    ],
)
@in_virtual_time
async def test_a_shim_that_may_be_working_gets_more_time(states, ticks, owes_answer, seconds):
    watchdog, pings = watching(states, ticks)
    for wait, is_hung in (seconds - 0.1, False), (0.2, True), (100, True):
        watchdog.check(owes_answer=owes_answer)
        await asyncio.sleep(wait)
        assert watchdog.is_hung == is_hung
    assert len(pings) == 1
    watchdog.reset()
    assert not watchdog.is_hung


@in_virtual_time
async def test_a_shim_that_answers_late_is_never_hung():
    watchdog, pings = watching("S")
    for _ in range(20):
        watchdog.check(owes_answer=True)
        await asyncio.sleep(3.5)
        assert not watchdog.is_hung
        watchdog.reset()
    assert len(pings) == 20


@in_virtual_time
async def test_an_idle_shim_is_seldom_woken():
    watchdog, pings = watching("S")
    for number in range(1, 25):
        watchdog.check(owes_answer=False)
        assert len(pings) == number // 12
        if number == 12:
            watchdog.reset()
