"""Stores the objects of one kind as JSON bytes, along with their labels and index values. Pure.

A decoded object takes ten times the memory of its JSON, so objects are decoded when read, and
callers may modify them.

A *view* is for frequent read-only access: it is decoded once and shared. A view is kept of the
object that changed last, for all subscribers, and of a limited number of objects that are read in
bulk, as the pods of a ReplicaSet are whenever one of them changes.
"""

import logging
from collections import OrderedDict
from collections.abc import Callable, Iterable, Mapping
from typing import Final

import orjson
from msgspec import Struct
from msgspec.structs import replace

from podling.kube.encoding import kept_json
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

log = logging.getLogger(__name__)

#: The values under which an object is found in one index.
IndexFunction = Callable[[Object], Iterable[str]]

MAX_VIEWS: Final = 8192
"""Most views kept per kind. This many pods take about 130 MB."""


class Entry(Struct, frozen=True):
    """One cached object: its JSON, and the fields that are read without decoding it."""

    encoded: bytes
    resource_version: str
    labels: Mapping[str, str]
    indexed: Mapping[str, tuple[str, ...]]
    """The object's values in every index, by index name."""


class ObjectCache:
    """Maps keys (`namespace/name`, or `name`) to cached objects, and index values to keys."""

    def __init__(self) -> None:
        self._entries: dict[str, Entry] = {}
        #: What the last change replaced or removed, by key.
        self._previous: dict[str, Entry] = {}
        self._views: OrderedDict[str, Object] = OrderedDict()
        #: The two views made last, with their JSON: as a rule, before and after the last change.
        self._recent: list[tuple[bytes, Object]] = []
        self._functions: dict[str, IndexFunction] = {}
        self._indexes: dict[str, dict[str, set[str]]] = {}

    def __len__(self) -> int:
        return len(self._entries)

    def keys(self) -> list[str]:
        return list(self._entries)

    def get(self, key: str) -> Object | None:
        entry = self._entries.get(key)
        return None if entry is None else _decode(entry.encoded)

    def view(self, key: str) -> Object | None:
        """Return the shared, decoded object without `managedFields`. It must not be modified."""
        return self._views.get(key) or self._view_of(self._entries.get(key))

    def views(self, keys: Iterable[str]) -> list[Object]:
        """Like `view`, for existing objects that are likely to be read again."""
        return [self._views.get(key) or self._keep_view(key) for key in keys]

    def previous(self, key: str) -> Object | None:
        """Return the object as it was before the cache's last change, if that change was to
        `key`.
        """
        return self._view_of(self._previous.get(key))

    def _view_of(self, entry: Entry | None) -> Object | None:
        if entry is None:
            return None
        for encoded, view in self._recent:
            if encoded is entry.encoded:
                return view
        view = _as_view(_decode(entry.encoded))
        self._recent = [*self._recent[-1:], (entry.encoded, view)]
        return view

    def _keep_view(self, key: str) -> Object:
        if len(self._views) >= MAX_VIEWS:
            self._views.popitem(last=False)
        view = self._views[key] = _as_view(_decode(self._entries[key].encoded))
        return view

    def encoded(self, key: str) -> bytes | None:
        entry = self._entries.get(key)
        return None if entry is None else entry.encoded

    def labels(self, key: str) -> Mapping[str, str] | None:
        """Return the object's labels, which must not be modified."""
        entry = self._entries.get(key)
        return None if entry is None else entry.labels

    def resource_version(self, key: str) -> str:
        """Return the object's resourceVersion; empty if there is no such object."""
        entry = self._entries.get(key)
        return "" if entry is None else entry.resource_version

    def add_index(self, name: str, function: IndexFunction) -> None:
        """Index the objects by the values that `function` returns. Adding an index twice is
        harmless.

        Raises ValueError if another function has the name.
        """
        if self._functions.setdefault(name, function) is not function:
            raise ValueError(f"there is another index called {name!r}")
        if name in self._indexes:
            return
        self._indexes[name] = {}
        for key, entry in tuple(self._entries.items()):
            self._set(key, entry)

    def by_index(self, name: str, value: str) -> list[str]:
        """Return the sorted keys of the objects that have `value`. Raises KeyError for an unknown
        index.
        """
        return sorted(self._indexes[name].get(value, ()))

    def by_any(self, name: str, values: Iterable[str]) -> Iterable[str]:
        """Like `by_index` for each of `values` in turn, without repeating a key."""
        index = self._indexes[name]
        return {key: None for value in values if value in index for key in sorted(index[value])}

    def count(self, name: str, value: str) -> int:
        """Return `len(by_index(name, value))` without building the list."""
        return len(self._indexes[name].get(value, ()))

    def entry(self, obj: Object, encoded: bytes | None = None) -> Entry:
        """Build the cache entry for `obj`, without storing it."""
        kept = self._entries.get(meta.key(obj))
        revision = meta.resource_version(obj)
        if kept is not None and revision and kept.resource_version == revision:
            return kept
        return Entry(
            kept_json.dumps(obj) if encoded is None else encoded,
            revision,
            meta.labels(obj),
            {name: _values(name, function, obj) for name, function in self._functions.items()},
        )

    def put(self, obj: Object, encoded: bytes) -> str:
        """Store an object and return its key. The object must not be modified afterward."""
        key = meta.key(obj)
        entry = self.entry(obj, encoded)
        view, kept = _as_view(obj), self._views.get(key)
        self._recent = [(entry.encoded, view)]
        if kept is not None:
            self._recent.append((self._entries[key].encoded, kept))
            self._views[key] = view
        self._remember([key])
        self._set(key, entry)
        return key

    def remove(self, obj: Object) -> str:
        """Remove the object; returns the key."""
        key = meta.key(obj)
        self._remember([key])
        self._drop(key)
        return key

    def replace(self, entries: Mapping[str, Entry]) -> list[str]:
        """Replace the cache's contents with `entries`; return the added, removed and changed keys
        in order.
        """
        gone = [key for key in self._entries if key not in entries]
        changed = [
            key
            for key, entry in entries.items()
            if entry.resource_version != self.resource_version(key) or not entry.resource_version
        ]
        self._remember(gone + changed)
        for key in gone:
            self._drop(key)
        for key in changed:
            self._views.pop(key, None)
            self._set(key, entries[key])
        return sorted(gone + changed)

    def _remember(self, changing: Iterable[str]) -> None:
        entries = self._entries
        self._previous = {key: entries[key] for key in changing if key in entries}

    def _set(self, key: str, entry: Entry) -> None:
        if len(entry.indexed) < len(self._functions):
            missing = self._functions.keys() - entry.indexed.keys()
            # The index was added after the entry was made.
            obj = _decode(entry.encoded)
            found = {name: _values(name, self._functions[name], obj) for name in missing}
            entry = replace(entry, indexed={**entry.indexed, **found})
        known = self._entries.get(key)
        self._entries[key] = entry
        if known is not None and known.indexed == entry.indexed:
            return
        for name, values in entry.indexed.items():
            before = () if known is None else known.indexed.get(name, ())
            if values != before:
                self._reindex(name, key, before, values)

    def _drop(self, key: str) -> None:
        self._views.pop(key, None)
        if (entry := self._entries.pop(key, None)) is not None:
            for name, values in entry.indexed.items():
                self._reindex(name, key, values, ())

    def _reindex(self, name: str, key: str, before: Iterable[str], after: Iterable[str]) -> None:
        index = self._indexes[name]
        for value in set(before):
            index[value].discard(key)
            if not index[value]:
                del index[value]
        for value in after:
            index.setdefault(value, set()).add(key)


def _as_view(obj: Object) -> Object:
    """Drop `managedFields`: they are half of an object, and an update that omits them keeps
    them.
    """
    metadata = dict(meta.metadata(obj))
    return {**obj, "metadata": metadata} if metadata.pop("managedFields", None) else obj


def _values(name: str, function: IndexFunction, obj: Object) -> tuple[str, ...]:
    try:
        return tuple(function(obj))
    except Exception:
        # One malformed object must not stop a cache from following all others.
        log.exception("index %s failed on %s", name, meta.key(obj))
        return ()


def _decode(encoded: bytes) -> Object:
    obj: Object = orjson.loads(encoded)
    return obj
