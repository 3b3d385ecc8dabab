"""Reconciles the default roles and bindings each time a server starts.

All users outside `system:masters` wait for them, so a new cluster gets them in a few transactions.
Source: the section "Auto-reconciliation" of the Kubernetes document "Using RBAC Authorization".
"""

import contextlib
from collections.abc import Iterable

from podling.controlplane.apiserver.authorization import reconciliation
from podling.controlplane.apiserver.authorization.bootstrap_policy import policy
from podling.controlplane.apiserver.bootstrap.new_objects import NewObjects
from podling.controlplane.apiserver.registry.call import Call
from podling.controlplane.apiserver.registry.registry import Registry
from podling.controlplane.apiserver.request.options import DeleteOptions
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.users import User
from podling.controlplane.apiserver.watch_cache.watch_cache import WatchCache
from podling.kube.objects import errors, meta
from podling.kube.objects.meta import Object


class DefaultPolicy:
    """Reconciles what is stored with `bootstrap_policy`; raises ApiError or StorageError."""

    def __init__(
        self,
        registry: Registry,
        new: NewObjects,
        cache: WatchCache,
        catalogue: Catalogue,
        user: User,
    ) -> None:
        """The changes are written as `user`."""
        self._registry = registry
        self._new = new
        self._cache = cache
        self._catalogue = catalogue
        self._user = user

    async def ensure(self) -> None:
        """Create what is missing, and restore what was removed from the rest."""
        complete = False
        while not complete:
            missing, changed = self._compare(policy.for_new_cluster())
            # If another server was quicker, its objects are there now.
            complete = await self._new.create((self._resource(obj), obj) for obj in missing)
        for expected in changed:
            await self._reconcile(expected)

    def _compare(self, objects: Iterable[Object]) -> tuple[list[Object], list[Object]]:
        """Return the default objects that are missing, and those that need an update."""
        missing: list[Object] = []
        changed: list[Object] = []
        for expected in objects:
            resource = self._resource(expected)
            entry = self._cache.of(resource).get(_key(resource, expected))
            if entry is None:
                missing.append(expected)
            elif reconciliation.reconcile(entry.decode(), expected) is not None:
                changed.append(expected)
        return missing, changed

    async def _reconcile(self, expected: Object) -> None:
        resource = self._resource(expected)
        namespace, name = meta.namespace(expected), meta.name(expected)
        recreate = False

        def change(old: Object) -> Object:
            nonlocal recreate
            found = reconciliation.reconcile(old, expected)
            recreate = found is not None and found.recreate
            return old if found is None or recreate else found.obj

        with contextlib.suppress(errors.NotFound):
            await self._registry.update(resource, namespace, name, change, self._call())
        if recreate:
            with contextlib.suppress(errors.NotFound):
                await self._registry.delete(
                    resource, namespace, name, DeleteOptions(), self._call()
                )
            with contextlib.suppress(errors.AlreadyExists):
                await self._registry.create(resource, namespace, expected, self._call())

    def _call(self) -> Call:
        return self._registry.exempt_call(self._user)

    def _resource(self, obj: Object) -> Resource:
        resource = self._catalogue.find_kind(obj["apiVersion"], obj["kind"])
        assert resource is not None, obj["kind"]
        return resource


def _key(resource: Resource, obj: Object) -> bytes:
    return resource.storage_key(meta.namespace(obj), meta.name(obj))
