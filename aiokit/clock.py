"""Where wall time comes from.

The event loop is the clock of asynchronous code (`loop.time()`, `asyncio.sleep`); pure code is
handed `now`. Wall time is only for what people and other machines read: timestamps in objects,
certificates and logs. Code that prints one takes a `WallClock` in the constructor, so that a
simulation can hand in its own. It may jump either way: nothing is ordered or delayed by it, and
what is due at a wall time is checked again after a jump (`clock_jumps`).
"""

import time
from collections.abc import Callable

#: Returns seconds since the Unix epoch.
WallClock = Callable[[], float]


def system_wall_clock() -> float:
    """The machine's own wall clock, in seconds since the Unix epoch."""
    return time.time()


def next_beat(now: float, interval: float) -> float:
    """The next multiple of `interval` seconds after `now`, both by an event loop's clock.

    For what is repeated and may as well happen a little earlier, such as the renewal of a lease.
    The processes of a machine share that clock: what each of them writes then can reach the disk
    in one piece, and an idle processor wakes up once for all (as with Linux's round_jiffies).

        next_beat(12.3, 1.0) == 13.0
    """
    return (now // interval + 1) * interval


#: Returns seconds from no particular moment on; only differences mean something.
Stopwatch = Callable[[], float]


def system_stopwatch() -> float:
    """For measuring how long a piece of code takes: uvloop's clock stands still meanwhile."""
    return time.perf_counter()
