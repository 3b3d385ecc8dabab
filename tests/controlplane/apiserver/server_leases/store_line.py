"""The timings of server leases, and a connection to the store that can be cut."""

from collections.abc import Sequence

from podling.controlplane.apiserver.storage.interface import (
    GetResult,
    ListResult,
    Put,
    Unavailable,
    Watch,
    WriteResult,
)
from podling.controlplane.apiserver.storage.memory_storage import MemoryStorage

LEASE, RENEWAL = 15, 10


class Line:
    """A store at the end of a line that can be cut. Implements `Storage`."""

    def __init__(self, store: MemoryStorage) -> None:
        self._store = store
        self._watches: list[Watch] = []
        self.is_cut = False

    async def cut(self) -> None:
        self.is_cut = True
        for watch in self._watches:
            await watch.close()

    def _whole(self) -> MemoryStorage:
        if self.is_cut:
            raise Unavailable("the line is cut")
        return self._store

    async def get(self, key: bytes) -> GetResult:
        return await self._whole().get(key)

    async def list(
        self, start: bytes, end: bytes, *, limit: int = 0, revision: int = 0
    ) -> ListResult:
        return await self._whole().list(start, end, limit=limit, revision=revision)

    async def put(
        self, key: bytes, value: bytes, *, expected_revision: int, lease: int = 0, **options: bool
    ) -> WriteResult:
        store = self._whole()
        return await store.put(key, value, expected_revision=expected_revision, lease=lease)

    async def put_all(self, puts: Sequence[Put], guard=None) -> int:
        return await self._whole().put_all(puts, guard)

    async def delete(self, key: bytes, *, expected_revision: int) -> WriteResult:
        return await self._whole().delete(key, expected_revision=expected_revision)

    async def watch(self, start: bytes, end: bytes, *, after_revision: int) -> Watch:
        self._watches.append(await self._whole().watch(start, end, after_revision=after_revision))
        return self._watches[-1]

    async def grant_lease(self, ttl: int) -> int:
        return await self._whole().grant_lease(ttl)

    async def compact(self, revision: int) -> None:
        await self._whole().compact(revision)
