"""Tracks the objects in the store change by change, so that a simulation can check them."""

from collections import Counter, defaultdict
from collections.abc import Callable

import orjson

from podling.controlplane.apiserver.storage.interface import Event, Storage
from podling.controlplane.apiserver.watch_cache.watch_cache import END, START
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.tools.simulate.traces import Trace

#: Called after each change with the old object (None if new) and the new one (None if deleted).
Observer = Callable[[Object | None, Object | None], None]

UNOBSERVED = frozenset({"Lease", "Event"})
"""Kinds that are ignored because they are written even in an idle cluster."""


class State:
    """The cluster's objects, read straight from the store so that no cache or fault can distort
    them.
    """

    def __init__(self, trace: Trace) -> None:
        self._trace = trace
        self._objects: defaultdict[str, dict[str, Object]] = defaultdict(dict)
        self.observers: list[Observer] = []
        self.writes: Counter[str] = Counter()
        """The number of writes, by kind."""

    def get(self, kind: Kind, name: str, namespace: str = "default") -> Object:
        """Return the object, or an empty dict if it does not exist."""
        key = meta.join_key(namespace if kind.namespaced else "", name)
        return self._objects[kind.kind].get(key, {})

    def of(self, kind: Kind, prefix: str = "") -> list[Object]:
        """The objects of all namespaces whose names begin with `prefix`, oldest first."""
        found = self._objects[kind.kind].values()
        return [obj for obj in found if meta.name(obj).startswith(prefix)]

    def observed(self) -> list[Object]:
        """Return the objects of all kinds except those in UNOBSERVED."""
        groups = (found for kind, found in self._objects.items() if kind not in UNOBSERVED)
        return [obj for found in groups for obj in found.values()]

    async def follow(self, storage: Storage) -> None:
        """Watch `storage` forever and apply its events. Run this as a task."""
        async for batch in await storage.watch(START, END, after_revision=0):
            for event in batch.events:
                self._apply(event)

    def _apply(self, event: Event) -> None:
        last = event.previous if event.deleted else event.kv
        if last is None or b'"metadata"' not in last.value:
            return  # such as the allocation of a Service's address
        obj = orjson.loads(last.value)
        kind, key = obj["kind"], meta.key(obj)
        before = self._objects[kind].get(key)
        self._objects[kind][key] = obj
        if event.deleted:
            del self._objects[kind][key]
        self.writes[kind] += 1
        if kind not in UNOBSERVED:
            verb = "delete" if event.deleted else "update" if before else "create"
            self._trace.note(verb, f"{kind} {key} at revision {event.kv.mod_revision}")
            for observer in tuple(self.observers):
                observer(before, None if event.deleted else obj)
