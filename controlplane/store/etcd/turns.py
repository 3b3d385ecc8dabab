"""Spreads the wake-ups of many watch streams over the event loop's iterations.

A response costs about the same for one event as for ten. If a thousand streams all responded at
once, Raft and the next write would wait for them. In turns, writes go on meanwhile, and each stream
finds several events when its turn comes. No stream waits while the loop is idle.
"""

import asyncio
from collections import deque
from collections.abc import Callable

PER_ITERATION = 8


class Turns:
    """Calls what it is given in order, a few in each iteration of the event loop."""

    def __init__(self) -> None:
        self._waiting: deque[Callable[[], None]] = deque()

    def add(self, wake: Callable[[], None]) -> None:
        if not self._waiting:
            asyncio.get_running_loop().call_soon(self._run)
        self._waiting.append(wake)

    def _run(self) -> None:
        # The share keeps the delay within a bounded number of iterations, however many wait.
        for _ in range(min(PER_ITERATION + len(self._waiting) // 256, len(self._waiting))):
            self._waiting.popleft()()
        if self._waiting:
            asyncio.get_running_loop().call_soon(self._run)
