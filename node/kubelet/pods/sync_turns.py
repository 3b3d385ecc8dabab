"""Keeps a node's pod workers from holding up its heartbeats.

The event loop runs all that is ready before it looks at sockets and timers again. After a restart
that would be the sync of every pod, finished or not, and a Lease's renewal needs several rounds.
"""

import asyncio

from podling.node.container_notes import rest_seconds

AT_ONCE = 8
"""The most syncs in one round of the event loop."""


class SyncTurns:
    """Spreads syncs over rounds of the event loop, in the order in which they became due."""

    def __init__(self) -> None:
        self._free = asyncio.Semaphore(AT_ONCE)

    async def take(self, containers: int = 0) -> None:
        """Return in a round that has room for one more sync, which is usually this one."""
        if rest := rest_seconds(containers):
            await asyncio.sleep(rest)
        await self._free.acquire()
        asyncio.get_running_loop().call_soon(self._free.release)
