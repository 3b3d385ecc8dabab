"""Serves lists: picks the revision, selects the objects, and splits them into pages.

    resourceVersion unset      the cache, once it has caught up with the store
    "0"                        the cache as it is
    N                          the cache, once it has reached N
    N, match Exact or a limit  exactly N: the cache, rewound by its window of recent events, or
                               else the store's history
    continue                   exactly the revision of the first page

Source: the Kubernetes document "Kubernetes API concepts", sections "Semantics for get and list" and
"Retrieving large results sets in chunks".
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Iterable, Mapping
from dataclasses import dataclass, replace
from itertools import islice

from podling.controlplane.apiserver.heavy_work import WAITS, HeavyWork, Turn
from podling.controlplane.apiserver.request import continue_tokens
from podling.controlplane.apiserver.request.continue_tokens import (
    INCONSISTENT,
    ContinueExpired,
    Position,
)
from podling.controlplane.apiserver.request.options import ListOptions, check_list
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.storage.encoded import Encoded
from podling.controlplane.apiserver.storage.interface import (
    ENCRYPTED,
    Compacted,
    FutureRevision,
    KeyValue,
    Storage,
    StorageError,
)
from podling.controlplane.apiserver.watch_cache.kind_cache import (
    UNCHANGED,
    Snapshot,
    encode,
    prefix_end,
)
from podling.controlplane.apiserver.watch_cache.selection import Selection, select
from podling.controlplane.apiserver.watch_cache.watch_cache import WatchCache
from podling.kube.objects import errors
from podling.kube.objects.label_selectors import SelectorError

REFRESH_SECONDS = 10.0
"""Seconds that a request waits for the store's revision and for the cache to reach it."""
CHARACTERS_OF_A_REQUIREMENT = 4
"""The assumed minimum length of a selector requirement, with its comma, for estimating cost."""
NEXT_REVISION = b"/podling/next-revision"
"""A key that is written only to get a new revision."""
STORE_PAGE = 500
STEP = 1024
"""The number of selector requirements that are evaluated between checks of the time slice."""


@dataclass(frozen=True, slots=True)
class Page:
    """One page of a list, with all objects at the same revision."""

    entries: list[Encoded]
    revision: int
    continue_token: str = ""
    """The continue token for the next page; empty on the last page."""
    remaining: int | None = None
    """The number of objects after this page, if it is known."""


class ObjectLists:
    """Serves lists and single objects from the watch cache. Raises ApiError or StorageError."""

    def __init__(
        self, cache: WatchCache, storage: Storage, heavy: HeavyWork, catch_up_seconds: float
    ) -> None:
        self._catch_up_seconds = catch_up_seconds
        self._cache = cache
        self._storage = storage
        self._heavy = heavy

    async def page(
        self, resource: Resource, namespace: str, options: ListOptions, *, bytes_max: int = 0
    ) -> Page:
        """Return one page of a list. With `bytes_max`, the page ends after that many bytes."""
        check_list(options)
        selection = await self.select(resource, namespace, options)
        page = await self._page(resource, selection, options)
        if selection.converted.requirements:
            page = await self._select_converted(resource, selection, page)
        return _truncate_page(page, selection, bytes_max) if bytes_max else page

    async def _select_converted(self, resource: Resource, selection: Selection, page: Page) -> Page:
        """Filter a page by fields that need webhook conversion; it may end up below the limit."""
        found = await self._heavy.run(WAITS, _fields_of, resource, page.entries)
        entries = [
            entry
            for entry, fields in zip(page.entries, found, strict=True)
            if selection.converted.matches(fields)
        ]
        return replace(page, entries=entries, remaining=None)

    async def _page(self, resource: Resource, selection: Selection, options: ListOptions) -> Page:
        start, exact = selection.prefix, 0
        if options.continue_token:
            start, exact = await self._continue(options.continue_token, selection.prefix)
        elif options.is_exact:
            exact = int(options.resource_version)
            await self.catch_up(exact)
        else:
            await self.catch_up_for(options.resource_version)
            await self._leave_shared_revision(resource)
        try:
            return await self._page_at(resource, selection, Position(exact, start), options.limit)
        except Compacted as error:
            if not options.continue_token:
                text = "The resourceVersion for the provided list is too old."
                raise errors.Expired(text) from error
            resume = Position(INCONSISTENT, start)
            raise ContinueExpired(continue_tokens.encode(resume, selection.prefix)) from error
        except FutureRevision as error:
            raise errors.too_large_resource_version(exact, self._cache.revision) from error

    async def _leave_shared_revision(self, resource: Resource) -> None:
        """Move the store on if a watch could not begin at the revision that a list would have."""
        if self._cache.of(resource).shared != self._cache.revision:
            return
        with contextlib.suppress(StorageError, TimeoutError):  # Then the client has to list again.
            async with asyncio.timeout(self._catch_up_seconds):
                found = (await self._storage.get(NEXT_REVISION)).kv
                expected = found.mod_revision if found else 0
                await self._storage.put(NEXT_REVISION, b"", expected_revision=expected)
                await self._cache.refresh(REFRESH_SECONDS)

    async def _page_at(
        self, resource: Resource, selection: Selection, position: Position, limit: int
    ) -> Page:
        """Return the page at a position, where revision 0 means the cache's current one.

        Raises Compacted and FutureRevision.
        """
        start = position.start
        if 0 < position.revision < self._cache.revision:
            # The cache may still have a revision that is compacted; only the store knows.
            await self._storage.list(start, start + b"\0", revision=position.revision)
        await self._cache.encoded(resource)
        cache = self._cache.of(resource)
        revision = position.revision or self._cache.revision
        if not min(cache.changed, cache.forgotten) <= revision <= self._cache.revision:
            return await self._from_store(resource, selection, Position(revision, start), limit)
        is_current = cache.changed <= revision
        past = UNCHANGED if is_current else cache.past(revision, selection.prefix, start)
        if selection.is_whole and limit:
            shown, remaining = cache.page(selection.prefix, start, limit, past)
            if not remaining:
                return Page(shown, revision)
            return Page(shown, revision, _token(revision, shown[-1], selection), remaining)
        snapshot = cache.snapshot(selection.prefix, start, selection.labels).rewound(past)
        return await self._from_snapshot(snapshot, selection, revision, limit)

    async def select(self, resource: Resource, namespace: str, options: ListOptions) -> Selection:
        """The parsed selection. Raises errors.BadRequest for invalid selectors."""
        labels, fields = options.label_selector, options.field_selector
        weight = (len(labels) + len(fields)) // CHARACTERS_OF_A_REQUIREMENT
        try:
            return await self._heavy.run(weight, select, resource, namespace, labels, fields)
        except SelectorError as error:
            raise errors.BadRequest(str(error)) from error

    async def one(self, resource: Resource, namespace: str, name: str, revision: int) -> Encoded:
        """One object from the cache, not older than `revision` (0: of any age)."""
        await self.catch_up(revision)
        entry = self._cache.of(resource).get(resource.storage_key(namespace, name))
        if entry is None:
            await self._cache.encoded(resource)  # It may exist, and not be decryptable.
            self._cache.require_current()
            raise errors.NotFound(kind=resource.kind, name=name)
        return entry

    async def one_at(self, resource: Resource, namespace: str, name: str, revision: int) -> Encoded:
        """One object from the store's history, as it was at `revision`."""
        key = resource.storage_key(namespace, name)
        found = await self._storage.list(key, key + b"\0", revision=revision)
        if not found.kvs:
            raise errors.NotFound(kind=resource.kind, name=name)
        if found.kvs[0].value.startswith(ENCRYPTED):
            raise Compacted(self._cache.revision)  # Its key was rotated away since then.
        return encode(resource, found.kvs[0])

    def shown(self, resource: Resource, kv: KeyValue) -> bytes:
        """Return a stored value as clients see it, from the cache if that has the same revision."""
        entry = self._cache.of(resource).get(kv.key) if self._cache.loaded.is_set() else None
        if entry is not None and entry.revision == kv.mod_revision:
            return entry.value
        return resource.serve(kv)

    async def catch_up_for(self, resource_version: str) -> None:
        """Wait until the cache is as new as a `resourceVersion` without match requires."""
        if resource_version == "":
            await self.refresh()
        else:
            await self.catch_up(int(resource_version))

    @property
    def is_loaded(self) -> bool:
        return self._cache.loaded.is_set()

    @property
    def is_current(self) -> bool:
        """Whether the cache has loaded, and is not known to be stale."""
        return self._cache.is_current

    async def refresh(self) -> None:
        """Wait until the cache is as new as the store. Raises errors.ServiceUnavailable."""
        try:
            await self._cache.refresh(REFRESH_SECONDS)
        except TimeoutError:
            raise errors.ServiceUnavailable(
                f"the cache, at revision {self._cache.revision}, did not catch up with the store",
                retry_after=1,
            ) from None

    async def catch_up(self, revision: int) -> None:
        """Wait until the cache holds `revision`. Raises errors.Timeout or ServiceUnavailable."""
        try:
            async with asyncio.timeout(self._catch_up_seconds):
                await self._cache.reached(revision)
        except TimeoutError:
            self._cache.require_current()
            raise errors.too_large_resource_version(revision, self._cache.revision) from None

    async def _continue(self, token: str, prefix: bytes) -> tuple[bytes, int]:
        position = continue_tokens.decode(token, prefix)
        if position.revision == INCONSISTENT:
            await self.refresh()
            return position.start, 0
        await self.catch_up(position.revision)
        return position.start, position.revision

    async def _from_store(
        self, resource: Resource, selection: Selection, position: Position, limit: int
    ) -> Page:
        """Read the selected objects from the store, at the revision and start key of `position`."""
        revision, start, end = position.revision, position.start, prefix_end(selection.prefix)
        turn = self._heavy.turn()
        entries: list[Encoded] = []
        while True:
            read = await self._storage.list(start, end, limit=STORE_PAGE, revision=revision)
            for index, kv in enumerate(read.kvs):
                await turn.step()
                if kv.value.startswith(ENCRYPTED):
                    raise Compacted(self._cache.revision)  # Its key was rotated away since then.
                entry = encode(resource, kv)
                if not selection.matches(entry):
                    continue
                if limit and len(entries) == limit:
                    token = _token(revision, entries[-1], selection)
                    remaining = read.total - index if selection.is_whole else None
                    return Page(entries, revision, token, remaining)
                entries.append(entry)
            if read.total <= len(read.kvs):
                return Page(entries, revision)
            start = read.kvs[-1].key + b"\0"

    async def _from_snapshot(
        self, snapshot: Snapshot, selection: Selection, revision: int, limit: int
    ) -> Page:
        if selection.is_whole:
            return Page(list(snapshot), revision)
        found: list[Encoded] = []
        async for entry in self.filtered(snapshot, selection):
            if limit and len(found) == limit:
                return Page(found, revision, _token(revision, found[-1], selection))
            found.append(entry)
        return Page(found, revision)

    def turn(self) -> Turn:
        return self._heavy.turn()

    async def filtered(
        self, entries: Iterable[Encoded], selection: Selection
    ) -> AsyncIterator[Encoded]:
        """Yield the entries that match a selection, letting the event loop run in between."""
        turn, rest = self._heavy.turn(), iter(entries)
        step = max(STEP // selection.requirements, 1)
        while chunk := list(islice(rest, step)):
            await turn.step()
            for entry in selection.choose(chunk):
                yield entry


def _fields_of(resource: Resource, entries: Iterable[Encoded]) -> list[Mapping[str, str]]:
    """Selectable fields of each object in the version of the resource."""
    objects = resource.all_from_stored([entry.decode() for entry in entries])
    return [resource.selectable.values(obj) for obj in objects]


def _truncate_page(page: Page, selection: Selection, bytes_max: int) -> Page:
    size = 0
    for number, entry in enumerate(page.entries[:-1], 1):
        size += len(entry.value)
        if size >= bytes_max:
            token = _token(page.revision, entry, selection)
            return Page(page.entries[:number], page.revision, token)
    return page


def _token(revision: int, last: Encoded, selection: Selection) -> str:
    return continue_tokens.encode(Position(revision, last.key + b"\0"), selection.prefix)
