"""Follows Services, namespaces and routes, and plans anew each namespace that changes."""

import contextlib
from collections.abc import Callable

from podling.kube import kinds
from podling.kube.control.informer import InformerFactory
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.proxy.gateway import api
from podling.proxy.mesh import plans, service_routes, settings
from podling.proxy.mesh.plans import Meshed, Plan


class Catalog:
    """The plans of all namespaces. `changed` is called when `update` has something to do."""

    def __init__(self, informers: InformerFactory, changed: Callable[[], None]) -> None:
        self.plans: dict[str, Plan] = {}
        self.services: dict[str, Meshed] = {}
        """The Services in the mesh, by their keys."""
        self._changed = changed
        self._services = informers.informer(kinds.SERVICE)
        self._namespaces = informers.informer(kinds.NAMESPACE)
        self._keys: dict[str, set[str]] = {}
        """The keys of all Services, by their namespace."""
        self._routes: dict[str, dict[api.Id, Object]] = {}
        self.stale: set[str] = set()
        """The namespaces whose plans are out of date."""
        self._subscriptions = contextlib.ExitStack()

    async def open(self) -> None:
        """Begin to follow, and wait until all Services and namespaces are known."""
        for informer, note in (
            (self._services, self._note_service),
            (self._namespaces, self._note),
        ):
            await informer.wait_synced()
            self._subscriptions.callback(informer.subscribe(note))

    def close(self) -> None:
        self._subscriptions.close()

    def put_route(self, kind: str, key: str, route: Object | None) -> None:
        namespace = meta.split_key(key)[0]
        if route is not None and service_routes.concerns_mesh(route):
            self._routes.setdefault(namespace, {})[kind, key] = route
        elif not self._routes.get(namespace, {}).pop((kind, key), None):
            return
        elif not self._routes[namespace]:
            del self._routes[namespace]
        self.stale.add(namespace)
        self._changed()

    def update(self) -> dict[str, Plan]:
        """Bring the plans up to date, and return the former plan of each namespace that changed."""
        stale, self.stale, former = self.stale, set(), {}
        for name in stale:
            old = former[name] = self.plans.pop(name, Plan())
            for key in old.services:
                del self.services[key]
            namespace = self._namespaces.view(name) or {"metadata": {"name": name}}
            services = {key: self._services.view(key) for key in self._keys.get(name, ())}
            existing = {key: one for key, one in services.items() if one is not None}
            new = plans.plan(namespace, existing, self._routes.get(name, {}).values())
            if new != Plan():
                self.plans[name] = new
                self.services.update(new.services)
        return former

    def _note_service(self, key: str) -> None:
        name, service = meta.split_key(key)[0], self._services.view(key)
        keys = self._keys.setdefault(name, set())
        keys.discard(key) if service is None else keys.add(key)
        if not keys:
            del self._keys[name]
        self._note(name, service)

    def _note(self, name: str, service: Object | None = None) -> None:
        objects = filter(None, (service, self._namespaces.view(name)))
        if name in self.plans or any(map(settings.given, objects)):
            self.stale.add(name)
            self._changed()
