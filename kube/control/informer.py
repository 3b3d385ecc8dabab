"""A local, read-only cache of the objects of one kind, which notifies subscribers of changes.

    informers = InformerFactory(client, rng)
    pods = informers.informer(kinds.POD)
    pods.add_index("node", lambda pod: [pod["spec"].get("nodeName", "")])
    pods.subscribe(reconciler.enqueue)
    await informers.start()
    await pods.wait_synced()

One factory serves all components of a process, so that each kind is watched once. What a
subscriber gets is a key and nothing else; it reads the newest state when it comes to it.

An object that a subscriber cannot make sense of costs only itself: what it raises is logged with
the object's name, and all other objects and subscribers go on.
"""

import asyncio
import logging
from collections.abc import AsyncGenerator, Callable, Iterable, Mapping, Sequence
from random import Random
from typing import Final, NoReturn, TypeVar

from podling.aiokit.tasks import OnDeath, TaskSet
from podling.kube.client.client import Client, ObjectList
from podling.kube.control.object_cache import Entry, IndexFunction, ObjectCache
from podling.kube.control.reflector import Reflector, Source
from podling.kube.kinds import Kind, find_kind
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

log = logging.getLogger(__name__)

T = TypeVar("T")

#: Called with the key of an object that was added, changed or removed. It must be quick.
Subscriber = Callable[[str], None]

SLICE: Final = 500
"""Keys notified, or objects encoded, before yielding to the loop."""


class Informer:
    """The objects of one source, as the API server had them a moment ago."""

    def __init__(self, source: Source) -> None:
        self._source = source
        self._cache = ObjectCache()
        self._subscribers: list[Subscriber] = []
        self._synced = asyncio.Event()
        self._changing = False
        self._states: dict[str, list[Object]] = {}
        """Of the change that subscribers are being notified of, once one has asked."""
        #: What `read` has complained about: reader and key -> resourceVersion.
        self._unreadable: dict[tuple[object, str], str] = {}

    @property
    def kind(self) -> Kind:
        return self._source.kind

    @property
    def source(self) -> Source:
        return self._source

    @property
    def synced(self) -> bool:
        """Whether the objects were read once; before that the copy is empty."""
        return self._synced.is_set()

    async def wait_synced(self) -> None:
        await self._synced.wait()

    def subscribe(self, subscriber: Subscriber, *, existing: bool = True) -> Callable[[], None]:
        """Notify `subscriber` of every `existing` key now, and then of every key that changes.

        Returns what ends the subscription.
        """
        self._subscribers.append(subscriber)
        for key in self.keys() if existing else ():
            self.notify(subscriber, key)

        def unsubscribe() -> None:
            if subscriber in self._subscribers:
                self._subscribers.remove(subscriber)

        return unsubscribe

    def notify(self, subscriber: Subscriber, key: str) -> None:
        """Call one subscriber for one key; its exceptions are logged and affect no other."""
        try:
            subscriber(key)
        except Exception:
            log.exception("%s: a subscriber failed on %s", self._source, key)

    def __len__(self) -> int:
        return len(self._cache)

    def keys(self) -> list[str]:
        return self._cache.keys()

    def get(self, key: str) -> Object | None:
        """The object, decoded afresh for each caller; None if there is none."""
        return self._cache.get(key)

    def view(self, key: str) -> Object | None:
        """As `get`, but shared and so not to be written to; it lacks `managedFields`.

        It costs a subscriber nothing for the key that it is being notified of.
        """
        return self._cache.view(key)

    def views(self, keys: Iterable[str]) -> list[Object]:
        """As `view`, of objects that exist; they are kept decoded for the next time."""
        return self._cache.views(keys)

    def previous(self, key: str) -> Object | None:
        """For a subscriber that is being notified of `key`: a view from before the change.

        None if there was none, and while a new subscriber is notified of what exists.
        """
        return self._cache.previous(key) if self._changing else None

    def states(self, key: str) -> Sequence[Object]:
        """`previous` and `view`, as far as they exist."""
        states = self._states.get(key)
        if states is None:
            states = [obj for obj in (self.previous(key), self.view(key)) if obj is not None]
            if self._changing:
                self._states[key] = states
        return states

    def objects(self) -> list[Object]:
        """All objects decoded: for small kinds, or rarely."""
        return self._decoded(self._cache.keys())

    def read(self, reader: Callable[[Object], T]) -> list[T]:
        """What `reader` makes of each object.

        One that it fails on is left out, and logged once for each state it is in.
        """
        found = []
        for key in self.keys():
            obj = self._cache.get(key)
            if obj is None:
                continue
            try:
                found.append(reader(obj))
            except Exception:
                state = meta.resource_version(obj)
                if self._unreadable.get((reader, key)) != state:
                    self._unreadable[reader, key] = state
                    log.exception("%s: %s cannot be read, and is left out", self._source, key)
        return found

    def encoded(self, key: str) -> bytes | None:
        """The object as JSON."""
        return self._cache.encoded(key)

    def labels(self, key: str) -> Mapping[str, str] | None:
        """The labels without decoding the object; not to be written to."""
        return self._cache.labels(key)

    def resource_version(self, key: str) -> str:
        """Of the object, without decoding it; empty if there is none."""
        return self._cache.resource_version(key)

    def add_index(self, name: str, function: IndexFunction) -> None:
        """Find objects by the values `function` gives for each; see `ObjectCache.add_index`."""
        self._cache.add_index(name, function)

    def by_index(self, name: str, value: str) -> list[Object]:
        return self._decoded(self._cache.by_index(name, value))

    def count_by_index(self, name: str, value: str) -> int:
        return self._cache.count(name, value)

    def keys_by_index(self, name: str, value: str) -> list[str]:
        return self._cache.by_index(name, value)

    def keys_by_any(self, name: str, values: Iterable[str]) -> Iterable[str]:
        """The keys that have one of `values` in an index, each once."""
        return self._cache.by_any(name, values)

    # What follows is the reflector's `Sink`.

    async def replace(self, pages: AsyncGenerator[ObjectList, None]) -> str:
        entries: dict[str, Entry] = {}
        revision = ""
        async for page in pages:
            revision = page.resource_version
            for obj in page.items:
                entries[meta.key(obj)] = self._cache.entry(obj)
            await asyncio.sleep(0)
        changed = self._cache.replace(entries)
        self._synced.set()
        keys = iter(changed)
        try:
            for count, key in enumerate(keys, 1):
                self._notify_all(key)
                if count % SLICE == 0:
                    await asyncio.sleep(0)
        except asyncio.CancelledError:
            for key in keys:  # to the next list they will be no news
                self._notify_all(key)
            raise
        return revision

    def mark_stale(self) -> None:
        """Keep the objects, but be `synced` only after the next list."""
        self._synced.clear()

    def clear(self) -> None:
        """The kind is gone: empty the cache, and end the wait for the first sync."""
        self._synced.set()
        for key in self._cache.replace({}):
            self._notify_all(key)

    def put(self, obj: Object, encoded: bytes) -> None:
        self._notify_all(self._cache.put(obj, encoded))

    def remove(self, obj: Object) -> None:
        self._notify_all(self._cache.remove(obj))

    def _notify_all(self, key: str) -> None:
        self._changing = True
        for subscriber in tuple(self._subscribers):
            self.notify(subscriber, key)
        self._changing = False
        self._states.clear()

    def _decoded(self, keys: list[str]) -> list[Object]:
        return [obj for key in keys if (obj := self._cache.get(key)) is not None]


class InformerFactory:
    """One informer per source; a component of the process that starts and stops them together."""

    def __init__(self, client: Client, rng: Random, *, on_death: OnDeath | None = None) -> None:
        """`on_death` is called if a reflector ends by a defect of our own."""
        self._client = client
        self._rng = rng
        self._informers: dict[Source, Informer] = {}
        self._tasks = TaskSet("informers", on_death)
        self._following: dict[Source, asyncio.Task[NoReturn]] = {}
        self._started = False

    @property
    def name(self) -> str:
        return "informers"

    def informer(
        self,
        kind: Kind,
        *,
        namespace: str = "",
        label_selector: str = "",
        field_selector: str = "",
    ) -> Informer:
        """The informer of these objects; callers with the same arguments share one."""
        source = Source(kind, namespace, label_selector, field_selector)
        informer = self._informers.get(source)
        if informer is None:
            informer = self._informers[source] = Informer(source)
            if self._started:
                self._follow(informer)
        return informer

    def forget(self, kind: Kind) -> None:
        """The kind is served no more: its informers end, and show that all objects are gone."""
        for source in [each for each in self._informers if each.kind == kind]:
            informer = self._informers.pop(source)
            if source in self._following:
                self._following.pop(source).cancel()
            informer.clear()

    async def start(self) -> None:
        """Begin to follow; does not wait, as the API server may be started after this."""
        self._started = True
        for informer in self._informers.values():
            self._follow(informer)

    def relist(self) -> None:
        """Read everything again: once an informer is `synced`, it has every write before now."""
        for source, task in tuple(self._following.items()):
            task.cancel()
            self._informers[source].mark_stale()
            self._follow(self._informers[source])

    async def wait_synced(self) -> None:
        """Until every informer of a built-in kind is synced.

        A custom kind cannot be listed while its conversion webhook is down, and that webhook's pod
        may need the caller.
        """
        for informer in tuple(self._informers.values()):
            if find_kind(informer.kind.api_version, informer.kind.kind) is not None:
                await informer.wait_synced()

    async def stop(self) -> None:
        self._started = False
        await self._tasks.close()

    def _follow(self, informer: Informer) -> None:
        reflector = Reflector(self._client, informer.source, informer, self._rng)
        task = self._tasks.spawn(reflector.run(), name=str(informer.source))
        self._following[informer.source] = task
