"""Generates Raft's ticks from the event loop's clock.

A tick counts once, however late it comes. After the loop has stalled, the tick is postponed once by
one interval, so that the messages that arrived meanwhile are handled first. That way a busy member
does not mistake its own pause for a failure of the leader.
"""

import asyncio
from collections.abc import Callable


class Ticker:
    """Calls a callback at a fixed interval."""

    def __init__(self, interval: float, on_tick: Callable[[], None]) -> None:
        self._interval = interval
        self._on_tick = on_tick
        self._loop = asyncio.get_running_loop()
        self._due = self._loop.time() + interval
        self._put_off = False
        self._timer = self._loop.call_at(self._due, self._fire)

    def stop(self) -> None:
        self._timer.cancel()

    def _fire(self) -> None:
        now = self._loop.time()
        late = now - self._due > self._interval
        if late and not self._put_off:
            self._put_off = True
            self._due = now + self._interval
        else:
            self._put_off = False
            self._due = max(self._due, now - self._interval) + self._interval
            self._on_tick()
        self._timer = self._loop.call_at(self._due, self._fire)
