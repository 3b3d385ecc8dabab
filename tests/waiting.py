"""Polls for a condition that no event announces: `until` in async tests, else `eventually`."""

import asyncio
from collections.abc import Awaitable, Callable
from http.client import HTTPException
from typing import Any

from podling.cluster.waiting import wait_for

POLL_SECONDS = 0.002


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
    """Like `wait_for`, for conditions that may fail with an OSError while they are not true yet."""
    last = "none"

    def holds() -> bool:
        nonlocal last
        try:
            return condition()
        except (OSError, HTTPException) as error:
            last = repr(error)
            return False

    wait_for(holds, seconds, lambda: f"{what()} (last error: {last})")
