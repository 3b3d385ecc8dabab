"""Keeps an APIService for each group version that CRDs serve, and marks local ones Available."""

import contextlib
from collections.abc import Iterable, Mapping

from podling.controlplane.apiserver.aggregation.availability import LOCAL
from podling.controlplane.apiserver.registry.own_writes import USER, write_condition
from podling.controlplane.apiserver.registry.registry import Registry
from podling.controlplane.apiserver.request.options import DeleteOptions
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.watch_cache.object_lists import REFRESH_SECONDS
from podling.controlplane.apiserver.watch_cache.watch_cache import WatchCache
from podling.kube import kinds
from podling.kube.objects import errors, meta
from podling.kube.objects.meta import Object

AUTOMANAGED = "kube-aggregator.kubernetes.io/automanaged"
GROUP_PRIORITY, VERSION_PRIORITY = 1000, 100
BUILT_IN_GROUPS = frozenset(kind.group for kind in kinds.BUILT_IN)


def names_of(resources: Iterable[Resource]) -> list[str]:
    """Return the names of the APIServices for those of the resources that CRDs define."""
    return [
        f"{each.kind.version}.{each.kind.group}"
        for each in resources
        if each.is_stored and each.kind.group not in BUILT_IN_GROUPS
    ]


class Registration:
    """Creates and deletes the APIServices of CRDs. Those that users made are never replaced."""

    def __init__(
        self,
        registry: Registry,
        catalogue: Catalogue,
        cache: WatchCache,
        existing: Mapping[str, Object],
    ) -> None:
        """`existing` are the cached APIServices, by name."""
        self._registry = registry
        self._catalogue = catalogue
        self._cache = cache
        self._existing = existing
        self._resource = catalogue.of(kinds.API_SERVICE)

    async def sync(self, name: str) -> None:
        """Create, delete or update one local APIService. Raises ApiError or StorageError."""
        if self._is_missing(name) or self._is_left_over(name):
            # Another server may have seen a change of the CRD that this one has not.
            await self._cache.refresh(REFRESH_SECONDS)
        found, call = self._existing.get(name), self._registry.call(USER)
        if self._is_missing(name):
            with contextlib.suppress(errors.AlreadyExists):
                await self._registry.create(self._resource, "", _api_service(name), call)
        elif self._is_left_over(name):
            with contextlib.suppress(errors.NotFound):
                await self._registry.delete(self._resource, "", name, DeleteOptions(), call)
        elif found and not found["spec"].get("service") and not LOCAL.is_set_in(found):
            await write_condition(self._registry, self._resource, found, LOCAL)

    def _is_served(self, name: str) -> bool:
        return name in names_of(self._catalogue.in_group(name.partition(".")[2]))

    def _is_missing(self, name: str) -> bool:
        return name not in self._existing and self._is_served(name)

    def _is_left_over(self, name: str) -> bool:
        found = self._existing.get(name)
        if found is None or meta.labels(found).get(AUTOMANAGED) != "true":
            return False
        return not meta.is_deleting(found) and not self._is_served(name)


def _api_service(name: str) -> Object:
    version, _, group = name.partition(".")
    return {
        "apiVersion": kinds.API_SERVICE.api_version,
        "kind": kinds.API_SERVICE.kind,
        "metadata": {"name": name, "labels": {AUTOMANAGED: "true"}},
        "spec": {
            "group": group,
            "version": version,
            "groupPriorityMinimum": GROUP_PRIORITY,
            "versionPriority": VERSION_PRIORITY,
        },
    }
