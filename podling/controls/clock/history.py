"""Bounds the history that piles up while the clock is advanced.

The store, the watch cache and Events all expire in real time, of which an advance takes little.
"""

from typing import Final

from podling.controlplane.apiserver.api_core import ApiCore

KEPT_REVISIONS: Final = 2000
"""An advance keeps at least this many of the latest revisions, and at most about twice as many."""


class HistoryLimit:
    """Drops old history between the steps of advances."""

    def __init__(self, core: ApiCore) -> None:
        self._core = core
        self._mark = core.cache.revision
        """The revision up to which history will be dropped next."""

    async def enforce(self) -> None:
        """Call this when all processes have caught up, so that none of their watches expires."""
        revision = self._core.cache.revision
        if revision - self._mark < KEPT_REVISIONS:
            return
        await self._core.expire_events()
        await self._core.storage.compact(self._mark)
        self._core.cache.expire(self._mark)
        self._mark = revision
