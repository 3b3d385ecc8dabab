"""Polls for a condition that no event announces: `until` in async tests, else `eventually`."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from http.client import HTTPException
from typing import Any

from podling.cluster.waiting import Deadline

POLL_SECONDS = 0.002
LONGEST_PAUSE_SECONDS = 1.0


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
    try:
        async with asyncio.timeout(seconds):
            while True:
                found = condition()
                if asyncio.iscoroutine(found):
                    found = await found
                if found:
                    return found
                await asyncio.sleep(pause)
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


def eventually(condition: Callable[[], bool], seconds: float, what: Callable[[], str]) -> None:
    """Like `wait_for`, for conditions that may fail with an OSError while they are not true yet.

    Many conditions run a command, which would keep a whole core busy for as long as the wait lasts.
    So it pauses between attempts, for a quarter of the time that it has waited.
    """
    deadline = Deadline(seconds)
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
