"""Hands each change of a kind to every watch that can see it.

Nothing here waits: a change is written to a watcher's sink at once, as bytes that are made once for
all watchers of the same form. Watchers with the same selection share the work of judging it, and
those that require the value of a field, as kubelets do with `spec.nodeName`, are found by it. A
watcher that does not take what it is sent is cut off by the bytes that wait for it.
"""

import asyncio
import logging
from collections import deque
from enum import Enum
from typing import Protocol

from podling.controlplane.apiserver.request.messages import Sink
from podling.controlplane.apiserver.watch_cache.kind_cache import Change, FrameFormat
from podling.controlplane.apiserver.watch_cache.selection import Selection
from podling.kube.objects.errors import ApiError

log = logging.getLogger(__name__)


class End(Enum):
    """Why a watch ends before its time."""

    EXPIRED = "the cache was reloaded, events may have been missed"
    REDEFINED = "the definition of the kind has changed"
    SLOW = "the client did not take what it was sent"
    STOPPING = "the server stops"


class WatchFormat(FrameFormat, Protocol):
    """How one watch writes its events; the first may differ from the rest (a table's columns)."""

    @property
    def later(self) -> "WatchFormat":
        """The form of all events after the first."""

    def bookmark(self, revision: int, *, end_of_state: bool) -> bytes:
        """The BOOKMARK event with the watch's revision."""

    def error(self, error: ApiError) -> bytes:
        """The ERROR event with the reason why the watch ends."""


class Watcher:
    """One watch: changes are first held back behind its initial events, then live."""

    def __init__(
        self,
        selection: Selection,
        form: WatchFormat,
        sink: Sink,
        *,
        after: int,
        buffer_bytes_max: int,
    ) -> None:
        self.selection = selection
        self.ended: End | None = None
        self._form = form
        self._later = form.later
        self._sink = sink
        self._after = after
        self._buffer_bytes_max = buffer_bytes_max
        self._held: deque[tuple[Change, str]] | None = deque()
        """What happened while older things were being written; None once live."""
        self._held_bytes = 0
        self._room = 0
        """Bytes that surely fit into the sink: asking it costs more than a write."""
        self._over = asyncio.Event()

    def offer(self, change: Change, seen_as: str) -> None:
        """Send a change that its selection can see, unless it was sent before."""
        if change.revision <= self._after or self.ended is not None:
            return
        if self._held is not None:
            self._held.append((change, seen_as))
            self._held_bytes += change.size
            if self._held_bytes > self._buffer_bytes_max:
                self.end(End.SLOW)
            return
        self.write(change, seen_as)
        if self._room < 0:
            self._room = self._buffer_bytes_max - self._sink.buffered
            if self._room < 0:
                self.end(End.SLOW)

    def write(self, change: Change, seen_as: str) -> None:
        """Write a change, whatever is held back."""
        frame = change.frame(seen_as, self._form)
        self._sink.write(frame)
        self._room -= len(frame)
        self._form = self._later

    def write_object(self, seen_as: str, value: bytes) -> None:
        """Write an object, in JSON, that did not change: the state a watch begins with."""
        self._sink.write(self._form.frame(seen_as, value))
        self._form = self._later

    def write_bookmark(self, revision: int, *, end_of_state: bool = False) -> None:
        """Send a bookmark at `revision`; `end_of_state`: the initial events are complete."""
        self._sink.write(self._form.bookmark(revision, end_of_state=end_of_state))

    def write_error(self, error: ApiError) -> None:
        """Say why it ends."""
        self._sink.write(self._form.error(error))

    def release(self) -> bool:
        """Write what was held back; True if there was nothing, and it is live from now on."""
        held, self._held, self._held_bytes = self._held, None, 0
        if not held:
            return True
        for change, seen_as in held:
            self.write(change, seen_as)
        self._held = deque()
        return False

    def end(self, reason: End) -> None:
        if self.ended is None:
            self.ended = reason
            self._held = None
            self._over.set()

    async def over(self) -> None:
        """Wait until it ends before its time."""
        await self._over.wait()


#: Watchers by their selection, in the order in which they came.
Groups = dict[Selection, dict[Watcher, None]]


class Watchers:
    """All watches of one kind."""

    def __init__(self) -> None:
        self._by_field: dict[str, dict[str, Groups]] = {}
        """By field and value of `Selection.index_key`."""

    def __len__(self) -> int:
        return len(self._all())

    def add(self, watcher: Watcher) -> None:
        field, value = watcher.selection.index_key
        groups = self._by_field.setdefault(field, {}).setdefault(value, {})
        groups.setdefault(watcher.selection, {})[watcher] = None

    def discard(self, watcher: Watcher) -> None:
        field, value = watcher.selection.index_key
        by_value = self._by_field.get(field, {})
        groups = by_value.get(value, {})
        group = groups.get(watcher.selection, {})
        group.pop(watcher, None)
        if not group:
            groups.pop(watcher.selection, None)
        if not groups:
            by_value.pop(value, None)

    def dispatch(self, change: Change) -> None:
        """Send a change to all watchers that can see it."""
        before, after = change.before, change.after
        for field, by_value in self._by_field.items():
            old = None if before is None else before.fields.get(field, "")
            new = None if after is None else after.fields.get(field, "")
            for value in (new,) if old == new else (old, new):
                if value in by_value:
                    _offer(by_value[value], change)
        change.forget_frames()

    def end(self, reason: End) -> None:
        for watcher in self._all():
            watcher.end(reason)

    def _all(self) -> list[Watcher]:
        return [
            watcher
            for by_value in self._by_field.values()
            for groups in by_value.values()
            for group in groups.values()
            for watcher in group
        ]


def _offer(groups: Groups, change: Change) -> None:
    """An object that cannot be written in a watch's form ends that watch, and no other."""
    for selection, group in groups.items():
        seen_as = selection.change(change.before, change.after)
        if seen_as is None:
            continue
        for watcher in group:
            try:
                watcher.offer(change, seen_as)
            except Exception:
                log.exception("a watch ends at revision %d", change.revision)
                watcher.end(End.EXPIRED)
