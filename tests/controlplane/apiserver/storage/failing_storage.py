"""An in-memory store whose calls fail on purpose.

It simulates a store that has lost its quorum, or a write whose outcome is unknown.
"""

from collections import deque

from podling.controlplane.apiserver.storage.interface import StorageError
from podling.controlplane.apiserver.storage.memory_storage import MemoryStorage


def _failing(method):
    async def call(self, *args, **options):
        if not self._faults:
            return await method(self, *args, **options)
        error, applied = self._faults.popleft()
        if applied:
            await method(self, *args, **options)
        raise error

    return call


class FailingStorage(MemoryStorage):
    get = _failing(MemoryStorage.get)
    list = _failing(MemoryStorage.list)
    put_all = _failing(MemoryStorage.put_all)
    delete = _failing(MemoryStorage.delete)
    watch = _failing(MemoryStorage.watch)
    grant_lease = _failing(MemoryStorage.grant_lease)
    compact = _failing(MemoryStorage.compact)

    def __init__(self) -> None:
        super().__init__()
        self._faults: deque[tuple[StorageError, bool]] = deque()

    def fail_next(self, error: StorageError, *, applied: bool = False) -> None:
        """Make the next call raise `error`. With `applied`, a write takes effect despite the
        error.
        """
        self._faults.append((error, applied))

    def drop_watches(self, error: StorageError) -> None:
        """End every watch with `error`, as happens when a store becomes unavailable."""
        for watch in list(self._watches):
            watch.end(error)
