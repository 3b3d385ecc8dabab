"""Looks up single objects in the watch cache."""

from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.watch_cache.watch_cache import WatchCache
from podling.kube.objects.meta import Object


class CachedObjects:
    """The `authz.Objects` that reads from the watch cache."""

    def __init__(self, cache: WatchCache, catalogue: Catalogue) -> None:
        self._cache = cache
        self._resources = {each.kind.resource: each for each in catalogue if each.is_stored}

    def get(self, resource: str, namespace: str, name: str) -> Object | None:
        found = self._resources[resource]
        entry = self._cache.of(found).get(found.storage_key(namespace, name))
        if entry is None:
            self._cache.require_current()
            return None
        return entry.decode()
