"""Notices that the watch cache hears nothing because its store is paused or has no quorum."""

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable

from podling.aiokit.concurrency.loop_component import LoopComponent
from podling.aiokit.timing.clock import next_beat
from podling.controlplane.apiserver.storage.interface import StorageError
from podling.controlplane.apiserver.watch_cache.watch_cache import WatchCache

log = logging.getLogger(__name__)

PERIOD = 2.0
"""Seconds between two looks at the cache's revision."""
PATIENCE = 6.0
"""Seconds for which reads may fail. Watches should outlast an election, also on a busy machine."""
RETRY = 0.2


class StaleCheck(LoopComponent):
    """The component that marks a cache as stale. It reads from the store only while the revision
    stands still, which the renewals of Leases prevent in a healthy cluster.

    Open watches end only if another replica is ready. Without a quorum they miss nothing, and many
    clients would not survive the errors of their attempts to resume.
    """

    name = "stale-check"

    def __init__(self, cache: WatchCache, is_another_ready: Callable[[], Awaitable[bool]]) -> None:
        self._is_another_ready = is_another_ready
        self._cache = cache
        super().__init__()

    async def _run(self) -> None:
        now = asyncio.get_running_loop().time
        while True:
            await self._cache.loaded.wait()
            revision = self._cache.revision
            await asyncio.sleep(next_beat(now() + RETRY, PERIOD) - now())
            next_verdict = now() + PATIENCE
            while await self._is_stuck_at(revision):
                await asyncio.sleep(RETRY)
                if now() >= next_verdict and self._cache.revision == revision:
                    next_verdict = math.inf if await self._mark_stale() else now() + PERIOD

    async def _mark_stale(self) -> bool:
        """Return whether the open watches were ended too."""
        self._cache.is_stale = True
        if not await self._is_another_ready() or self._cache.is_current:
            return False
        log.warning("ending all watches, because only other replicas can read from the store")
        self._cache.dismiss_watchers()
        return True

    async def _is_stuck_at(self, revision: int) -> bool:
        if self._cache.revision != revision:
            return False
        try:
            await self._cache.refresh(PATIENCE)
        except StorageError, TimeoutError:
            return True
        return False
