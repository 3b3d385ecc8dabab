"""The times of ticks on a loop that stalls."""

import pytest

from podling.controlplane.replica.ticker import Ticker
from podling.tools.simulate.event_loop import VirtualTime


@pytest.mark.parametrize(
    ("stalls", "expected"),
    [
        ([], [2, 4, 6, 8, 10, 12, 14, 16]),
        ([(1, 3)], [3, 4, 6, 8, 10, 12, 14, 16]),
        ([(1, 4)], [4, 4, 6, 8, 10, 12, 14, 16]),
        ([(1, 9)], [11, 13, 15]),
        ([(1, 5), (8, 12)], [7, 14, 16]),
        ([(1, 5), (6, 14)], [14, 14, 16]),
    ],
)
def test_a_long_stall_postpones_the_tick_once_and_missed_ticks_are_dropped(stalls, expected):
    clock = VirtualTime(lambda process, error, text: pytest.fail(f"{text}: {error!r}"))
    loop = clock.new_loop("replica")
    outside = clock.new_loop("outside")
    ticks = []
    loop.call_soon(lambda: loop.call_at(16.5, Ticker(2, lambda: ticks.append(clock.now)).stop))
    for start, end in stalls:
        outside.call_at(start, loop.pause)
        outside.call_at(end, loop.resume)
    outside.call_at(30, outside.kill)
    clock.run_until(lambda: outside.dead, lambda loop: None)
    assert ticks == expected
