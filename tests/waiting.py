"""Polls for a condition that no event announces: `until` in async tests, else `eventually`.

The deadlines do not count the time that processes spend waiting for a CPU. So they are meant for an
idle machine, and last up to five times as long on a busy one.
"""

import asyncio
import os
import time
from collections.abc import Awaitable, Callable
from http.client import HTTPException
from pathlib import Path
from typing import Any

from podling.cluster.waiting import Deadline

POLL_SECONDS = 0.002
LONGEST_PAUSE_SECONDS = 1.0
SMALLEST_SHARE = 0.2


def cpu_share() -> float:
    """Return how much of a CPU a process gets right now, if all that can run share them evenly.

    A test rarely knows all the processes that it waits for, so this looks at the whole machine.
    """
    try:
        runnable = int(Path("/proc/loadavg").read_text().split()[3].partition("/")[0])
    except OSError:  # as on a Mac
        return 1.0
    cpus = os.cpu_count() or 1
    return max(SMALLEST_SHARE, cpus / max(cpus, runnable))


class PatientDeadline(Deadline):
    """Counts the time since it was last asked by the `share` of a CPU that a process gets."""

    def __init__(self, seconds: float, share: Callable[[], float] = cpu_share) -> None:
        super().__init__(seconds)
        self._share = share
        self._left = seconds
        self._asked = time.perf_counter()

    @property
    def remaining(self) -> float:
        now = time.perf_counter()
        self._left -= (now - self._asked) * self._share()
        self._asked = now
        return max(0.0, self._left)


async def until(
    condition: Callable[[], Any],
    what: str = "the condition holds",
    describe: Callable[[], str] = str,
    seconds: float = 30,
    *,
    pause: float = POLL_SECONDS,
) -> Any:
    """Return the first true result of `condition`, which may be async.

    After `seconds`, it fails with `what` and the state that `describe` returns.
    """
    clock = asyncio.get_running_loop().time
    try:
        async with asyncio.timeout(seconds) as deadline:
            while True:
                began = clock()
                found = condition()
                if asyncio.iscoroutine(found):
                    found = await found
                if found:
                    return found
                await asyncio.sleep(pause)
                deadline.reschedule(deadline.when() + (clock() - began) * (1 - cpu_share()))
    except TimeoutError:
        raise AssertionError(f"not within {seconds:g} s: {what}\n{describe()}") from None


async def becomes(
    ask: Callable[[], Awaitable[object]], expected: object, seconds: float = 20, pause: float = 0.01
) -> None:
    """Wait `until` the answer to `ask` equals `expected`. A failure shows the last answer."""
    found = None

    async def matches() -> bool:
        nonlocal found
        found = await ask()
        return found == expected

    await until(matches, repr(expected), lambda: f"last seen: {found!r}", seconds, pause=pause)


def wait_for(condition: Callable[[], Any], seconds: float, what: Callable[[], str]) -> Any:
    """Return the first true result of `condition`. Raises WaitTimeout, naming `what`."""
    return PatientDeadline(seconds).wait_for(condition, what)


def eventually(condition: Callable[[], bool], seconds: float, what: Callable[[], str]) -> None:
    """Like `wait_for`, for conditions that may fail with an OSError while they are not true yet.

    Many conditions run a command, which would keep a whole core busy for as long as the wait lasts.
    So it pauses between attempts, for a quarter of the time that it has waited.
    """
    deadline = PatientDeadline(seconds)
    last = "none"

    def holds() -> bool:
        nonlocal last
        time.sleep(min((seconds - deadline.remaining) / 4, LONGEST_PAUSE_SECONDS))  # noqa: TID251
        try:
            return condition()
        except (OSError, HTTPException) as error:
            last = repr(error)
            return False

    deadline.wait_for(holds, lambda: f"{what()} (last error: {last})")
