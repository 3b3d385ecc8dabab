"""Tells a shim that hangs from one that is idle, busy or short of CPU time.

Silence alone proves little on a starved machine, so the state of the shim's process counts too.
Time is counted in looks at that state, so that a stall of this process is not held against it.
"""

import asyncio
from collections.abc import Callable

from podling.node.runtime.shim.process_table import Stat

LOOK_INTERVAL = 1.0
STILL_LOOKS = 4
"""A silent shim hangs after this many looks in a row at which its process did nothing."""
BUSY_LOOKS = 30
"""It also hangs after this many in all: it may be in an endless loop, or wait for a dead disk."""
IDLE_CHECKS = 12
"""A shim that sleeps and owes no answer is pinged once in so many checks, to save CPU time."""
SLEEPING, BUSY = "S", ("R", "D")
"""States of a process, as in proc_pid_stat(5)."""


class ShimWatchdog:
    """Judges the shim at the other end of a connection."""

    def __init__(self, ping: Callable[[], None], stat: Callable[[], Stat | None]) -> None:
        """`stat` returns the state of the shim's process, or None if that cannot be seen."""
        self._ping = ping
        self._stat = stat
        self._checks = 0
        self._timer: asyncio.TimerHandle | None = None
        """Set from a ping until the shim's next message."""
        self.is_hung = False

    def check(self, *, owes_answer: bool) -> None:
        """Begin to find out whether the shim hangs. The verdict appears in `is_hung`."""
        if self._timer is not None:
            return
        self._checks += 1
        stat = self._stat()
        if owes_answer or stat is None or stat.state != SLEEPING or self._checks >= IDLE_CHECKS:
            self._ping()
            self._look_later(stat, looks=0, still=0)

    def reset(self) -> None:
        """Drop any suspicion, because the shim has sent a message or its connection has ended."""
        if self._timer is not None:
            self._timer.cancel()
        self._timer = None
        self._checks = 0
        self.is_hung = False

    def _look_later(self, before: Stat | None, looks: int, still: int) -> None:
        loop = asyncio.get_running_loop()
        self._timer = loop.call_later(LOOK_INTERVAL, self._look, before, looks + 1, still)

    def _look(self, before: Stat | None, looks: int, still: int) -> None:
        stat = self._stat()
        still = 0 if _may_be_working(before, stat) else still + 1
        self.is_hung = still >= STILL_LOOKS or looks >= BUSY_LOOKS
        if not self.is_hung:
            self._look_later(stat, looks, still)


def _may_be_working(before: Stat | None, now: Stat | None) -> bool:
    return before is None or now is None or now.state in BUSY or now.cpu_ticks != before.cpu_ticks
