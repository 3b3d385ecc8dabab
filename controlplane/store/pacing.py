"""Limits the bulk work of all clients in one iteration of the event loop.

It is not enough that each long read yields between its slices. Hundreds of them would each do a
slice in every iteration, and Raft's heartbeats would be late. Costs are estimates in microseconds,
and not measured, so that a simulation stays deterministic.
"""

import asyncio
from collections import deque

PER_ITERATION = 5000


class Pacer:
    """Admits slices of work in order. While `_spent` is not 0, `_next_iteration` is scheduled."""

    def __init__(self) -> None:
        self._spent = 0
        self._waiting: deque[tuple[int, asyncio.Future[None]]] = deque()

    async def turn(self, cost: int) -> None:
        """Wait until there is time for a slice of that cost, which is positive."""
        if self._spent < PER_ITERATION:
            self._spend(cost)
        else:
            admitted = asyncio.get_running_loop().create_future()
            self._waiting.append((cost, admitted))
            await admitted

    def _spend(self, cost: int) -> None:
        if not self._spent:
            asyncio.get_running_loop().call_soon(self._next_iteration)
        self._spent += cost

    def _next_iteration(self) -> None:
        self._spent = 0
        while self._waiting and self._spent < PER_ITERATION:
            cost, admitted = self._waiting.popleft()
            if not admitted.cancelled():
                admitted.set_result(None)
                self._spend(cost)
