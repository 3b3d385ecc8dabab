"""The wall clock and the stopwatch, as functions that can be injected.

Asynchronous code uses the event loop's clock (`loop.time()`, `asyncio.sleep`), and pure code is
passed `now`. Wall time is only for timestamps that people and other machines read, in objects,
certificates and logs. Code that writes one takes a `WallClock` in its constructor, so that a
simulation can supply its own. Wall time may jump either way, so nothing is ordered or delayed by
it, and anything due at a wall time is checked again after a jump (`clock_jumps`).
"""

import time
from collections.abc import Callable

#: Returns seconds since the Unix epoch.
WallClock = Callable[[], float]


def system_wall_clock() -> float:
    """The machine's own wall clock, in seconds since the Unix epoch."""
    return time.time()


def next_beat(now: float, interval: float) -> float:
    """Return the next multiple of `interval` seconds after `now`, on the event loop's clock.

    Use it for periodic work that may run a little early, such as renewing a lease. All processes of
    a machine share that clock, so their writes can reach the disk in one batch and an idle CPU
    wakes up once for all of them (like Linux's round_jiffies).

        next_beat(12.3, 1.0) == 13.0
    """
    return (now // interval + 1) * interval


#: Returns seconds from an arbitrary origin, so only differences are meaningful.
Stopwatch = Callable[[], float]


def system_stopwatch() -> float:
    """Return a time for measuring how long code runs; uvloop's clock stands still during a
    callback.
    """
    return time.perf_counter()


def steady_clock() -> float:
    """Return the machine's monotonic time, for threads and processes without an event loop."""
    return time.clock_gettime(time.CLOCK_MONOTONIC)
