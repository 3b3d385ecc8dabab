"""The recent writes of a cluster, with their writers and causes, in bounded memory. Pure."""

import contextlib
import itertools
from collections import OrderedDict, deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

import orjson

from podling.controls.activity import changes
from podling.kube.encoding import kept_json
from podling.kube.objects import timestamps
from podling.kube.objects.comparison import Path
from podling.kube.objects.meta import Object
from podling.tools.ui.redaction import redacted
from podling.tools.ui.views.timeline import inference, summaries

WRITES_MAX, BYTES_MAX = 10_000, 48 << 20
ROUTINE_MAX, ROUTINE_BYTES_MAX = 2_000, 8 << 20
"""Separate limits for heartbeats and Events, so that they do not evict other writes."""
EARLY_WRITERS_MAX: Final = 20_000
BUSY_WINDOW: Final = 60.0
BUSY_WRITES, BUSY_SECONDS = 30, 10
"""An object keeps changing if, within the window, it has this many writes, or writes in this many
different seconds.
"""
BUSY_ROUNDS: Final = 5
"""A name or `generateName` also counts as busy if it is recreated this often within the window."""
BUSY_SHOWN: Final = 5


@dataclass(slots=True)
class Write:
    """One write. `row` is the part sent to the page: see `Row` in `page/views/timeline/rows.js`."""

    row: Object
    states: bytes
    """The object before and after, as a JSON array."""
    uid: str
    owner: str
    is_intent: bool
    about: float
    """The write's time, or else that of the last one before it that has a time."""
    prefix: str
    """The object's `generateName`."""
    version: int = 0

    def difference(self) -> list[str]:
        return summaries.difference(*orjson.loads(self.states))


class _Shelf(deque[Write]):
    size = 0
    dropped = 0


class History:
    """Merges the records of the streams `writes` and `writers`, in whatever order they come."""

    def __init__(self) -> None:
        self.version = 0
        """Grows with each change of a row."""
        self.now = 0.0
        """The cluster's time, as last heard."""
        self.after = 0
        """The revision after which no write has been missed."""
        self._last = 0, 0
        self._time = 0.0
        self._numbers = itertools.count(1)
        self._shelves = _Shelf(), _Shelf()
        self._writes: OrderedDict[str, Write] = OrderedDict()
        """By ID, in the order in which their rows have last changed."""
        self._early: OrderedDict[int, Object] = OrderedDict()
        self._inference = inference.Inference()

    def get(self, identifier: str) -> Write | None:
        return self._writes.get(identifier)

    def newest_first(self) -> Iterator[Write]:
        """Yield all writes, with the routine ones after the others."""
        return itertools.chain(*map(reversed, self._shelves))

    def rows_since(self, version: int) -> list[Object]:
        """Return the rows that were added or changed after `version`."""
        recent = itertools.takewhile(lambda w: w.version > version, reversed(self._writes.values()))
        return [write.row for write in recent]

    def oldest(self) -> list[int]:
        """Return the numbers of the oldest ordinary row and of the oldest routine row."""
        return [shelf[0].row["n"] if shelf else 0 for shelf in self._shelves]

    def left_out(self) -> str:
        """Say which writes have given way to newer ones, if any have."""
        named = zip(self._shelves, ("writes", "heartbeats and Events"), strict=True)
        parts = [f"the oldest {shelf.dropped:,} {noun}" for shelf, noun in named if shelf.dropped]
        return f"This leaves out {' and '.join(parts)}." if parts else ""

    def add_write(self, record: Object) -> None:
        """Take a record of `writes`. One that was already taken, or is malformed, is ignored."""
        position = record["revision"], record["index"]
        if position <= self._last:
            return
        self._last = position
        try:
            write = self._read(record)
        except AttributeError, LookupError, TypeError, ValueError, RecursionError:
            return
        is_routine = write.row["routine"]
        shelf = self._shelves[is_routine]
        most, room = (ROUTINE_MAX, ROUTINE_BYTES_MAX) if is_routine else (WRITES_MAX, BYTES_MAX)
        shelf.append(write)
        shelf.size += len(write.states)
        self._changed(write)
        while len(shelf) > most or shelf.size > room:
            gone = shelf.popleft()
            shelf.size -= len(gone.states)
            shelf.dropped += 1
            del self._writes[gone.row["id"]]
            if not is_routine:
                self._inference.forget_before(gone.row["revision"])
        if writer := self._early.get(record["revision"]):
            self._attribute(write, writer)

    def add_writer(self, record: Object) -> None:
        """Take a record of `writers`, which applies to all writes of its revision."""
        revision = record["revision"]
        if revision >= self._last[0]:
            self._early[revision] = record
            while len(self._early) > EARLY_WRITERS_MAX or next(iter(self._early)) < self._last[0]:
                self._early.popitem(last=False)
        for index in itertools.count():
            if (write := self._writes.get(_identifier(revision, index))) is None:
                return
            self._attribute(write, record)

    def busiest(self) -> list[Object]:
        """Return the objects that keep changing, each as its newest row with a `count`.

        One with a `prefix` stands for all that a loop has created under generated names.
        """
        families: dict[tuple[str, ...], list[Write]] = {}
        for write in reversed(self._shelves[False]):
            if write.about < self.now - BUSY_WINDOW:
                break
            row = write.row
            key = row["api"].rpartition("/")[0], row["kind"], row["ns"], write.prefix or row["name"]
            families.setdefault(key, []).append(write)
        busy = [each for family in families.values() for each in _busy_among(family)]
        return sorted(busy, key=lambda row: -row["count"])[:BUSY_SHOWN]

    def _read(self, record: Object) -> Write:
        old, new = (each and redacted(each) for each in (record["old"], record["new"]))
        for *parents, key in record.get("hiddenChanges", ()):
            summaries.at(new, tuple(parents))[key] = summaries.CHANGED
        obj, revision = new or old, record["revision"]
        api, kind, metadata = obj["apiVersion"], obj["kind"], obj["metadata"]
        paths = list(changes.differences(old, new)) if old and new else []
        is_heartbeat = bool(paths) and all(changes.is_heartbeat(api, kind, p) for p in paths)
        manager, time = _writer(old, new, paths)
        cause = 0 if is_heartbeat else self._inference.add(revision, old, new, paths)
        for state in filter(None, (old, new)):
            state["metadata"].pop("managedFields", None)
        # A client can put any time into `managedFields`.
        self._time = max(self._time, min(time, self.now) if self.now else time)
        is_intent = inference.changes_intent(old, new, paths)
        row = {
            "id": _identifier(revision, record["index"]),
            "n": next(self._numbers),
            "revision": revision,
            "time": time,
            "action": record["action"],
            "api": api,
            "kind": kind,
            "ns": metadata.get("namespace", ""),
            "name": metadata["name"],
            "summary": summaries.summary(old, new, paths),
            "routine": is_heartbeat or (api, kind) == ("v1", "Event"),
            "minor": not is_intent and kind != "Pod",
            "writer": manager,
            "manager": manager,
            "cause": "" if not cause or inference.is_person(manager) else str(cause),
            "inferred": True,
        }
        states = kept_json.dumps([old, new])
        owner, prefix = inference.owner_of(obj), metadata.get("generateName", "")
        return Write(row, states, metadata.get("uid", ""), owner, is_intent, self._time, prefix)

    def _attribute(self, write: Write, record: Object) -> None:
        row, manager = write.row, record.get("manager", "")
        verb = " ".join(filter(None, (record.get("verb"), record.get("subresource"))))
        row.update(time=record["time"], manager=manager, verb=verb, writer=_writer_name(record))
        row.update(user=record.get("user", ""), agent=record.get("agent", ""))
        write.about = record["time"]
        self._time = max(self._time, write.about)
        if record["causes"]:
            row.update(cause=self._main_cause(write, record["causes"]), inferred=False)
        elif inference.is_person(manager):
            row["cause"] = ""
        self._changed(write)

    def _main_cause(self, write: Write, revisions: Sequence[int]) -> str:
        """Choose among changes that were handled together.

        A new spec of the object or its owner comes first, and the writer's own writes come last.
        """

        def rank(revision: int) -> tuple[bool, bool, int]:
            cause = self._writes.get(str(revision))
            if cause is None or cause.row["writer"] == write.row["writer"]:
                return cause is None, False, revision
            return True, cause.is_intent and cause.uid in (write.uid, write.owner), revision

        return str(max(revisions, key=rank))

    def _changed(self, write: Write) -> None:
        write.version = self.version = self.version + 1
        self._writes[write.row["id"]] = write
        self._writes.move_to_end(write.row["id"])


def _busy_among(family: Sequence[Write]) -> Iterator[Object]:
    """`family` has the recent writes of one name or `generateName`, newest first."""
    if len(family) < BUSY_SECONDS:
        return
    if _rounds(family) >= BUSY_ROUNDS:
        yield family[0].row | {"count": len(family), "prefix": family[0].prefix}
        return
    by_name: dict[str, list[Write]] = {}
    for write in family:
        by_name.setdefault(write.row["name"], []).append(write)
    for writes in by_name.values():
        if len(writes) >= BUSY_WRITES or len({int(each.about) for each in writes}) >= BUSY_SECONDS:
            yield writes[0].row | {"count": len(writes), "prefix": ""}


def _rounds(family: Sequence[Write]) -> int:
    """Count how often a creation has followed the deletion of an object that was itself new."""
    created, rounds, is_missing = set(), 0, False
    for write in reversed(family):
        if write.row["action"] == "created":
            created.add(write.uid)
            rounds, is_missing = rounds + is_missing, False
        elif write.row["action"] == "deleted" and write.uid in created:
            is_missing = True
    return rounds


def _identifier(revision: int, index: int) -> str:
    return f"{revision}.{index}" if index else str(revision)


def _writer(old: Object | None, new: Object | None, paths: Sequence[Path]) -> tuple[str, float]:
    """Return the manager and the time of a write as far as `managedFields` tell, or "" and 0."""
    if new is None:
        return "", 0
    managers = changes.managers_of(old, new, paths[: changes.FIELDS_MAX])
    entries = [e for e in new["metadata"].get("managedFields", ()) if e.get("manager") in managers]
    newest: Object = max(entries, key=lambda entry: entry.get("time", ""), default={})
    if ("spec", "nodeName") in paths or ("metadata", "deletionTimestamp") in paths:
        newest = {}  # Bindings and deletions leave no entry.
    time = 0.0
    with contextlib.suppress(ValueError):
        created = "" if old else new["metadata"].get("creationTimestamp", "")
        time = timestamps.parse_time(newest.get("time", created))
    return newest.get("manager", ""), time


def _writer_name(record: Object) -> str:
    manager, worker = record.get("manager", ""), record.get("worker", "")
    if worker and manager == "kube-controller-manager":
        return f"{worker.removesuffix('-controller')} controller"
    return str(record.get("command") or manager or record.get("user", ""))
