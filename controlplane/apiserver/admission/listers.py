"""Looks up stored objects of one kind for admission plugins."""

from collections.abc import Iterator
from operator import attrgetter

from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.storage import encoded
from podling.controlplane.apiserver.storage.interface import Storage
from podling.controlplane.apiserver.watch_cache.indexes import Index
from podling.controlplane.apiserver.watch_cache.kind_cache import Snapshot
from podling.controlplane.apiserver.watch_cache.watch_cache import WatchCache
from podling.kube.objects.meta import Object


class Existing:
    def __init__(self, cache: WatchCache, storage: Storage, resource: Resource) -> None:
        self._cache = cache
        self._storage = storage
        self._resource = resource

    async def find(self, name: str, namespace: str = "") -> Object | None:
        key = self._resource.storage_key(namespace, name)
        if self._cache.loaded.is_set():
            cached = self._cache.of(self._resource).get(key)
            if cached is not None:
                return cached.decode()
        # It may have been made a moment ago, through another server.
        found = (await self._storage.get(key)).kv
        return None if found is None else encoded.load(self._resource.kind, found)

    def all(self, namespace: str = "") -> Iterator[Object]:
        """Yield the objects in this server's watch cache; none if the cache has not loaded yet."""
        if self._cache.loaded.is_set() and len(cache := self._cache.of(self._resource)):
            for entry in cache.snapshot(self._resource.storage_range(namespace)):
                yield entry.decode()

    def mentioning(self, text: bytes) -> list[Object]:
        """Return the cached objects whose JSON contains `text`, without decoding the others."""
        if not self._cache.loaded.is_set():
            return []
        found = [each for each in self._cache.of(self._resource).entries() if text in each.value]
        return [each.decode() for each in sorted(found, key=attrgetter("key"))]

    def snapshot(self, namespace: str) -> Snapshot:
        """Return the cached objects of a namespace, still encoded. The cache must have loaded."""
        return self._cache.of(self._resource).snapshot(self._resource.storage_range(namespace))

    def feed(self, index: Index) -> None:
        """Keep `index` equal to the cached objects. Call this before the cache starts."""
        self._cache.add_index(index, [self._resource])
