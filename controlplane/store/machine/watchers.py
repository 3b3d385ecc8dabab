"""Watchers, their key ranges and their pending events (etcd: mvcc/watchable_store.go).

A watcher is synced when everything up to the store's revision has been handed to it or is pending;
each new transaction is then offered to it once, as it happens. Otherwise it is unsynced: it holds
only the next revision that it needs, and reads the history from there when it is polled. A new
watcher with an old start revision begins unsynced. A synced watcher becomes unsynced when its
pending events reach a limit, so that a slow reader costs one number instead of growing memory. If
the history is compacted before it is read, the watch ends with Compacted.

The reader pulls: `on_ready` signals that there is something to read, and `take` returns a batch. A
batch never holds only part of a revision.

    watcher = watchers.add(b"a", b"", start_revision=0, ...)   # synced
    store.put(b"a", b"1", 0); watchers.publish(store.commit())
    watchers.take(watcher)                                     # one event, revision 2
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from itertools import chain
from typing import NamedTuple

from podling.controlplane.store import errors
from podling.controlplane.store.key_values import Event
from podling.controlplane.store.machine.mvcc import Mvcc, in_range
from podling.controlplane.store.machine.range_index import Range, RangeIndex
from podling.controlplane.store.requests import NO_END, WatchFilter

#: What an event costs beside its values while it is pending, in bytes; an estimate.
EVENT_OVERHEAD = 256

#: Revisions of history that one `take` walks at most, so that catching up does not stall others.
SLICE = 1000


class Batch(NamedTuple):
    """Events that are sent to a watcher together."""

    events: Sequence[Event]
    revision: int
    """The revision up to which all matching events have now been handed out."""
    size: int
    """An upper bound of the events' bytes on the wire."""


@dataclass(slots=True, eq=False)
class Watcher:
    """One watch of one key or range. Its owner reads the public fields, and changes none."""

    key: bytes
    range_end: bytes
    filters: frozenset[WatchFilter]
    next_revision: int
    """The first revision still needed. Older events are unwanted, handed out or pending."""
    on_ready: Callable[[], None]
    """Called when `take` has something new to return."""
    prev_kv: bool = True
    """Whether events include the key's previous record."""
    synced: bool = False
    pending: list[Sequence[Event]] = field(default_factory=list)
    """The pending events of each transaction, shared with the other watchers of the same range."""
    pending_bytes: int = 0

    def wants(self, event: Event) -> bool:
        if event.kv.mod_revision < self.next_revision:
            return False
        unwanted = WatchFilter.NODELETE if event.deleted else WatchFilter.NOPUT
        return unwanted not in self.filters


class Watchers:
    """All watchers of one member's store."""

    def __init__(self, store: Callable[[], Mvcc], max_pending_bytes: int) -> None:
        self._store = store
        self._max_pending_bytes = max_pending_bytes
        # Groups are ordered, so that the same calls give the same order every time.
        self._groups: dict[Range, dict[Watcher, None]] = {}
        """The synced watchers by key and range end, which is empty for a single key."""
        self._ranges = RangeIndex()
        """The ranges of the groups that watch more than a single key."""
        self._all: dict[Watcher, None] = {}

    def __len__(self) -> int:
        return len(self._all)

    def add(
        self,
        key: bytes,
        range_end: bytes,
        *,
        start_revision: int,
        filters: frozenset[WatchFilter],
        on_ready: Callable[[], None],
        prev_kv: bool = True,
    ) -> Watcher:
        """Add a watcher from `start_revision` on. 0 means from now, and a future revision is waited
        for.

        Raises EmptyWatchRange. A compacted start revision is reported by `take`.
        """
        if range_end and range_end != NO_END and key >= range_end:
            raise errors.EmptyWatchRange
        now = self._store().revision
        watcher = Watcher(key, range_end, filters, start_revision or now + 1, on_ready, prev_kv)
        self._all[watcher] = None
        if watcher.next_revision > now:
            self._sync(watcher)
        else:
            on_ready()
        return watcher

    def remove(self, watcher: Watcher) -> None:
        """End a watch; nothing is pending any more. Idempotent."""
        self._all.pop(watcher, None)
        self._unsync(watcher)
        watcher.pending.clear()
        watcher.pending_bytes = 0

    def publish(self, events: Sequence[Event]) -> None:
        """Offer the events of the transaction just committed to every synced watcher."""
        if not events or not self._all:
            return
        inside: dict[Range, list[Event]] = {}
        for event in events:
            key = event.kv.key
            for watched in ((key, b""), *self._ranges.containing(key)):
                if watched in self._groups:
                    inside.setdefault(watched, []).append(event)
        for watched, found in inside.items():
            self._offer(found, self._groups[watched])

    def take(self, watcher: Watcher) -> Batch | None:
        """Return the watcher's next batch, or None if there is none now.

        An unsynced watcher may get a batch without events, which reports its progress. Raises
        Compacted, after which the watcher must be removed.
        """
        if watcher.pending:
            events, size = _joined(watcher.pending), watcher.pending_bytes
            watcher.pending, watcher.pending_bytes = [], 0
            # An unsynced watcher's pending events end before the revision it goes on from.
            delivered = self._store().revision if watcher.synced else watcher.next_revision - 1
            return Batch(events, delivered, size)
        if watcher.synced:
            return None
        return self._catch_up(watcher)

    def rewind(self, revision: int) -> None:
        """Unsync all watchers at `revision`, because a snapshot is about to replace the store.

        The changes in between were never published, so every watcher must read them from the
        history.
        """
        for watcher in self._all:
            if watcher.synced:
                self._unsync(watcher)
                watcher.next_revision = max(watcher.next_revision, revision + 1)
            watcher.on_ready()

    def _offer(self, events: Sequence[Event], watchers: Iterable[Watcher]) -> None:
        """Offer the events of one transaction to all watchers of their range.

        Almost all of them want the same events, so the list is built once and shared.
        """
        revision, size = events[0].kv.mod_revision, _size(events)
        bare: Sequence[Event] = ()
        for watcher in tuple(watchers):
            if watcher.filters or watcher.next_revision > revision:
                wanted = [event for event in events if watcher.wants(event)]
                if wanted:
                    self._add_pending(watcher, _shown(watcher, wanted), _size(wanted))
            elif watcher.prev_kv:
                self._add_pending(watcher, events, size)
            else:
                bare = bare or _without_previous(events)
                self._add_pending(watcher, bare, size)

    def _add_pending(self, watcher: Watcher, events: Sequence[Event], size: int) -> None:
        if watcher.pending_bytes >= self._max_pending_bytes:
            self._unsync(watcher)
            watcher.next_revision = events[0].kv.mod_revision
            return
        first = not watcher.pending
        watcher.pending.append(events)
        watcher.pending_bytes += size
        if first:
            watcher.on_ready()

    def _catch_up(self, watcher: Watcher) -> Batch:
        store = self._store()
        first = watcher.next_revision
        if first < store.compact_revision:
            raise errors.Compacted(store.compact_revision)
        # After a failover, thousands of idle watches resume, and must not each walk the history.
        first = store.first_change(watcher.key, watcher.range_end, first)
        events: list[Event] = []
        last = store.revision
        size = 0
        for at in range(first, store.revision + 1):
            wanted = [each for each in store.events(at) if _matches(watcher, each)]
            events += wanted
            size += _size(wanted)
            if size >= self._max_pending_bytes or at - first == SLICE - 1:
                last = at
                break
        watcher.next_revision = max(watcher.next_revision, last + 1)
        if watcher.next_revision > store.revision:
            self._sync(watcher)
        return Batch(_shown(watcher, events), last, size)

    def _sync(self, watcher: Watcher) -> None:
        watcher.synced = True
        watched = (watcher.key, watcher.range_end)
        if watcher.range_end and watched not in self._groups:
            self._ranges.add(watched)
        self._groups.setdefault(watched, {})[watcher] = None

    def _unsync(self, watcher: Watcher) -> None:
        if not watcher.synced:
            return
        watcher.synced = False
        watched = (watcher.key, watcher.range_end)
        del self._groups[watched][watcher]
        if not self._groups[watched]:
            del self._groups[watched]
            if watcher.range_end:
                self._ranges.remove(watched)


def _matches(watcher: Watcher, event: Event) -> bool:
    return in_range(event.kv.key, watcher.key, watcher.range_end) and watcher.wants(event)


def _joined(pending: list[Sequence[Event]]) -> Sequence[Event]:
    return pending[0] if len(pending) == 1 else list(chain.from_iterable(pending))


def _shown(watcher: Watcher, events: Sequence[Event]) -> Sequence[Event]:
    return events if watcher.prev_kv else _without_previous(events)


def _without_previous(events: Sequence[Event]) -> Sequence[Event]:
    return [Event(event.kv, None, event.deleted) for event in events]


def _size(events: Sequence[Event]) -> int:
    size = EVENT_OVERHEAD * len(events)
    for kv, previous, _ in events:
        size += len(kv.key) + len(kv.value)
        if previous is not None:
            size += len(previous.key) + len(previous.value)
    return size
