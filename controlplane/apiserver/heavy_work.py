"""What keeps long work from holding up the event loop: a thread for functions, turns for the rest.

A request costs some 10 us for each value in its objects: they are parsed, checked, given defaults,
validated. So work is weighed by values before it begins. Light work is done inline; what is
not goes to one thread, which shares the interpreter with the loop and never has it for longer than
SWITCH_INTERVAL while the loop is waiting for it. The lightest that waits is next, so a client that
sends many heavy requests waits behind all others, not the other way round.
"""

import asyncio
import sys
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from queue import PriorityQueue
from typing import Any, TypeVar

from podling.kube.encoding import strict_json

T = TypeVar("T")

LIGHT = 500
"""Values that are worked on in the event loop's own thread: a Pod has some 200."""
WAITS = 1 << 62
"""The weight of work that waits for another server: it has threads of its own."""
WAITING_MAX = 32
"""Threads that wait concurrently."""
TURN = 0.005
"""Seconds that long work may hold the event loop before it yields."""
SWITCH_INTERVAL = 0.001
"""Seconds; Python's own 5 ms would be added to every answer while the thread is busy."""


def weigh(value: bytes, *, waits: bool) -> int:
    """What work on an object in JSON costs. `waits`: for another server, which converts it."""
    return WAITS if waits else strict_json.weigh(value)


class HeavyWork:
    """One thread for all heavy work of a server, started when it is first needed."""

    def __init__(self, light: int = LIGHT, turn_seconds: float = TURN) -> None:
        """`light`: the greatest weight that is worked on in the event loop."""
        self._light = light
        self._turn_seconds = turn_seconds
        self.done = 0
        """How often something went to the thread."""
        self._thread: ThreadPoolExecutor | None = None
        self._line: PriorityQueue[tuple[int, int, Future[Any], Callable[[], Any]]] = PriorityQueue()
        """Weight, then the order in which they came."""
        self._waiting: ThreadPoolExecutor | None = None
        self._queue = asyncio.Lock()

    async def run(self, weight: int, function: Callable[..., T], *arguments: object) -> T:
        """What `function` returns or raises; `weight` is the count of values it works on.

        `function` may not touch state that is shared meanwhile.
        """
        if weight <= self._light:
            return function(*arguments)
        if weight >= WAITS:
            return await self._wait(function, *arguments)
        if self._thread is None:
            sys.setswitchinterval(SWITCH_INTERVAL)
            self._thread = ThreadPoolExecutor(1, thread_name_prefix="heavy-work")
        self.done += 1
        result: Future[T] = Future()
        self._line.put((weight, self.done, result, partial(function, *arguments)))
        self._thread.submit(self._do_next)
        return await asyncio.wrap_future(result)

    def _do_next(self) -> None:
        """In the thread, once for each that waits."""
        _, _, result, work = self._line.get_nowait()
        if not result.set_running_or_notify_cancel():
            return  # The request was cancelled.
        try:
            result.set_result(work())
        except BaseException as error:  # noqa: BLE001 - it is raised where the result is awaited
            result.set_exception(error)

    async def _wait(self, function: Callable[..., T], *arguments: object) -> T:
        if self._waiting is None:
            self._waiting = ThreadPoolExecutor(WAITING_MAX, thread_name_prefix="waiting-work")
        loop = asyncio.get_running_loop()
        return await loop.run_in_executor(self._waiting, function, *arguments)

    def turn(self) -> "Turn":
        """For one piece of work that is done in the loop, in steps."""
        return Turn(self._queue, self._turn_seconds)

    def close(self) -> None:
        """Give the threads back; what they are doing is not waited for."""
        for threads in filter(None, (self._thread, self._waiting)):
            threads.shutdown(wait=False, cancel_futures=True)
        self._thread = self._waiting = None


class Turn:
    """Long work in the loop: `step` is awaited before each of its steps, of a millisecond or so.

    In each pass of the loop one of all those who work like this has a turn, so that ten long lists
    block others no longer than one does.
    """

    def __init__(self, queue: asyncio.Lock, seconds: float) -> None:
        self._queue = queue
        self._seconds = seconds
        self._ends = 0.0

    async def step(self) -> None:
        """Wait for the next turn if there is none, or this one is over."""
        loop = asyncio.get_running_loop()
        if loop.time() >= self._ends:
            async with self._queue:
                await asyncio.sleep(0)
            self._ends = loop.time() + self._seconds
