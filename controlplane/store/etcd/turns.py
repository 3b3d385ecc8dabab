"""Spreads the wake-ups of many watch streams over the event loop's iterations.

A response costs about the same for one event as for ten. If a thousand streams all responded at
once, Raft and the next write would wait for them. In turns, writes go on meanwhile, and each stream
finds several events when its turn comes. No stream waits while the loop is idle.
"""

import asyncio
from collections import deque
from collections.abc import Callable

PER_ITERATION = 8
MAX_WAIT = 0.25
"""Seconds after which a stream wakes out of turn, since a busy loop has few iterations."""


class Turns:
    """Calls what it is given in order, a few in each iteration of the event loop."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._waiting: deque[tuple[float, Callable[[], None]]] = deque()

    def add(self, wake: Callable[[], None]) -> None:
        if not self._waiting:
            asyncio.get_running_loop().call_soon(self._run)
        self._waiting.append((self._now() + MAX_WAIT, wake))

    def _run(self) -> None:
        waiting, now, woken = self._waiting, self._now(), 0
        while waiting and (woken < PER_ITERATION or waiting[0][0] <= now):
            _, wake = waiting.popleft()
            wake()
            woken += 1
        if waiting:
            asyncio.get_running_loop().call_soon(self._run)
