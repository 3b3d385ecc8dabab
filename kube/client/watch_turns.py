"""Lets many watches take turns on a limited number of connections.

Over HTTP/1.1, every open watch needs its own connection. A client that watches many single objects
watches each for a short while, resuming where its last watch ended, so changes are delayed but
never missed.

For example, with 2 connections and turns of 2 s, two objects are watched all the time, and each of
six objects is watched every 6 s.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from random import Random
from typing import Final, Protocol

WATCH_SECONDS: Final = (300, 600)
"""The range of random `timeoutSeconds`, so that watches spread over servers."""


class WatchTurns(Protocol):
    """Decides when a watch may use a connection, and for how long."""

    def take(self) -> AbstractAsyncContextManager[int]:
        """Wait for a connection. The context manager yields the seconds that the watch may use
        it.
        """


class OwnConnections:
    """`WatchTurns` that give every watch its own connection immediately, for as long as it
    lasts.
    """

    def __init__(self, rng: Random) -> None:
        self._rng = rng

    @asynccontextmanager
    async def take(self) -> AsyncIterator[int]:
        yield self._rng.randint(*WATCH_SECONDS)


class SharedConnections:
    """`WatchTurns` that share `count` connections among all watches, first come, first served."""

    def __init__(self, count: int, *, alone: int = 30, crowded: int = 2) -> None:
        """`alone` is the length of a turn in seconds when no other watch waits, `crowded` when one
        does.

        A new watch may have to wait `alone` seconds once, so that should be short too.
        """
        self._free = asyncio.Semaphore(count)
        self._alone = alone
        self._crowded = crowded
        self._waiting = 0

    @asynccontextmanager
    async def take(self) -> AsyncIterator[int]:
        self._waiting += 1
        try:
            await self._free.acquire()
        finally:
            self._waiting -= 1
        try:
            yield self._crowded if self._waiting else self._alone
        finally:
            self._free.release()
