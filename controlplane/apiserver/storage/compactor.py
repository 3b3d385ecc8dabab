"""Compacts the store periodically, one period behind the current revision.

Every server wakes once a period, and the one whose compare-and-swap on `compact_rev_key` succeeds
compacts to the revision recorded in the previous period. So a period of history (five minutes by
default) is always kept for paginated lists and resumed watches. Source: k8s.io/apiserver's
storage/etcd3/compact.go.
"""

import asyncio
import logging

from podling.controlplane.apiserver.storage.interface import KeyValue, Storage, StorageError

log = logging.getLogger(__name__)

KEY = b"compact_rev_key"


class Compactor:
    """Compacts the store's history once a period. Run `run` as a task."""

    def __init__(self, storage: Storage, period: float) -> None:
        self._storage = storage
        self._period = period
        self._seen: KeyValue | None = None

    async def run(self) -> None:
        while True:
            await asyncio.sleep(self._period)
            try:
                await self.turn()
            except StorageError as error:
                log.warning("history was not compacted: %s", error)

    async def turn(self) -> None:
        """Compact the store's history, unless another API server has done so since the last run;
        then record its revision.
        """
        found = await self._storage.get(KEY)
        current = found.kv
        known = self._seen.mod_revision if self._seen else 0
        if (current.mod_revision if current else 0) != known:
            self._seen = current
            return
        result = await self._storage.put(KEY, b"%d" % found.revision, expected_revision=known)
        if not result.succeeded:
            self._seen = result.current
            return
        self._seen = (await self._storage.get(KEY)).kv
        if current is not None and current.value.isdigit():
            await self._storage.compact(int(current.value))
            log.info("compacted to revision %s", current.value.decode())
