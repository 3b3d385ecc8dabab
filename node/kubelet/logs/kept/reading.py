"""Answers a request for a project's kept logs. Calls block, so they belong in a thread.

Only the blocks whose times overlap are in memory together. For a `tail`, the blocks are first read
from the newest on, until enough lines are found.
"""

import bisect
import contextlib
import heapq
import itertools
from collections.abc import Callable, Generator, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Final

import msgspec

from podling.kube.objects import kept_logs
from podling.kube.objects.kept_logs import LINE_START, NEVER, Head, Line, Position, Request
from podling.node.kubelet.logs.kept import records, segments, upkeep
from podling.node.kubelet.logs.kept.segments import Block, Index
from podling.node.kubelet.logs.kept.shelf import AGE, BUDGET, DROPPED, PACKED, PLAIN, Entry, Shelf

STEP_BYTES: Final = 8 << 20
"""How much is searched between two signs of life."""
_REASONS: Final = {
    AGE: f"they were more than {upkeep.KEPT_DAYS} days old",
    BUDGET: f"the project's logs had reached their {upkeep.BUDGET_BYTES >> 30} GiB there",
}
_encode: Final = msgspec.json.Encoder().encode


@dataclass(frozen=True, slots=True)
class _Piece:
    """A block, and which of its lines are wanted."""

    index: Index
    block: Block
    read: Callable[[Block], bytes]
    skipped: int
    since: str
    before: str

    @property
    def first(self) -> str:
        return self.block.first

    @property
    def last(self) -> str:
        return self.block.last


class Reading:
    def __init__(self, shelf: Shelf, request: Request, node: str, newest: int) -> None:
        """Files whose numbers are above `newest` are left to the next request."""
        self._shelf = shelf
        self._request = request
        self._node = node
        self._after = request.after or Position(0, {})
        self._position = Position(newest, {})
        self._since = kept_logs.stamp(request.since)
        self._search = request.search.encode()
        self._marks: set[bytes] = set()
        self._dropped: Entry | None = None
        self._searched = 0

    def pieces(self) -> Generator[bytes]:
        """Yield the response that `kept_logs` describes, in pieces that each take little time."""
        with contextlib.ExitStack() as opened:
            wanted = self._list(opened)
            count = 0
            if self._request.tail >= 0:
                wanted, count = yield from self._find_tail(wanted)
            yield _encode(Head(count)) + b"\n"
            yield from self._merge(wanted)
            yield _encode(self._position) + b"\n"

    def _list(self, opened: contextlib.ExitStack) -> list[_Piece | Entry]:
        """Return the blocks of the plain files, and the compressed files that may be needed."""
        folder = self._shelf.folder
        with self._shelf.lock:
            entries = self._shelf.entries()
            unread = [each for each in entries if self._is_unread(each)]
            packed = {it.number: it for it in unread if it.kind == PACKED}
            plain = [
                (it, self._shelf.origin(it), opened.enter_context((folder / it.name).open("rb", 0)))
                for it in unread
                if it.kind == PLAIN and it.number not in packed
            ]
        if self._request.tail != 0:
            self._dropped = next((each for each in unread if each.kind == DROPPED), None)
        wanted: list[_Piece | Entry] = [it for it in packed.values() if it.last >= self._since]
        for entry, origin, file in plain:
            offset = self._after.offsets.get(entry.number, 0)
            blocks = segments.cut(file, offset)
            self._position.offsets[entry.number] = blocks[-1].end if blocks else offset
            wanted += self._choose(entry, Index(origin, blocks), partial(segments.read_plain, file))
        return wanted

    def _is_unread(self, entry: Entry) -> bool:
        if entry.kind != DROPPED and self._request.service not in ("", entry.subject):
            return False
        is_new = self._after.newest < entry.number <= self._position.newest
        return is_new or entry.number in self._after.offsets

    def _choose(self, entry: Entry, index: Index, read: Callable[[Block], bytes]) -> list[_Piece]:
        since, before, origin = self._since, kept_logs.stamp(NEVER), index.origin
        if self._request.shares is not None:
            for share in self._request.shares:
                is_same = (share.service, share.fingerprint) == (origin.service, origin.fingerprint)
                if is_same and share.created_from <= origin.created < share.created_before:
                    since = max(since, kept_logs.stamp(share.since))
                    before = kept_logs.stamp(share.before)
                    break
            else:
                return []
        offset = self._after.offsets.get(entry.number, 0)
        return [
            _Piece(index, block, read, max(0, offset - block.start), since, before)
            for block in index.blocks
            if block.end > offset and block.last >= since and block.first < before
        ]

    def _open(self, entry: Entry) -> list[_Piece]:
        self._searched += segments.BLOCK // 4
        path = self._shelf.folder / entry.name
        try:
            return self._choose(
                entry, segments.read_index(path), partial(segments.read_packed, path)
            )
        except segments.DAMAGE as error:
            self._mark_unreadable(entry.subject, entry, error)
            return []

    def _lines(self, piece: _Piece) -> list[records.Found]:
        block = piece.block
        self._searched += block.end - block.start
        try:
            data = piece.read(block)[piece.skipped :]
        except segments.DAMAGE as error:
            self._mark_unreadable(piece.index.origin.service, piece, error)
            return []
        since, before = max(piece.since, self._since).encode(), piece.before.encode()
        found = records.lines(
            data, self._search, block.first.encode(), may_have_partials=block.has_partials
        )
        return [each for each in found if since <= each[0] < before]

    def _find_tail(
        self, wanted: list[_Piece | Entry]
    ) -> Generator[bytes, None, tuple[list[_Piece | Entry], int]]:
        """Move `_since` to the start of the tail. Return its blocks, and the number of lines."""
        tail, times, hits = self._request.tail, list[bytes](), list[_Piece | Entry]()
        order = itertools.count()
        waiting = [(each.last, next(order), each) for each in wanted if tail]
        heapq.heapify_max(waiting)
        while waiting and waiting[0][0] >= self._since:
            _, _, item = heapq.heappop_max(waiting)
            if isinstance(item, Entry):
                for piece in self._open(item):
                    heapq.heappush_max(waiting, (piece.last, next(order), piece))
            elif found := self._lines(item):
                hits.append(item)
                times += [each[0] for each in found]
                if len(times) >= tail:
                    times.sort()
                    self._since = times[-tail].decode()
                    del times[: bisect.bisect_left(times, times[-tail])]
            yield from self._sign_of_life()
        return hits, len(times)

    def _merge(self, wanted: list[_Piece | Entry]) -> Iterator[bytes]:
        order = itertools.count()
        waiting = sorted((each.first, next(order), each) for each in wanted)
        ready = self._mark_of_drop()
        while waiting:
            _, _, item = heapq.heappop(waiting)
            if isinstance(item, Entry):
                for piece in self._open(item):
                    heapq.heappush(waiting, (piece.first, next(order), piece))
            else:
                _insert(ready, self._encoded(item))
            _insert(ready, [*self._marks])
            self._marks.clear()
            if waiting and (end := bisect.bisect(ready, LINE_START + waiting[0][0].encode())):
                yield b"".join(ready[:end])
                del ready[:end]
            yield from self._sign_of_life()
        yield b"".join(sorted([*ready, *self._marks]))

    def _encoded(self, piece: _Piece) -> list[bytes]:
        origin = piece.index.origin
        source = origin.service, origin.pod, self._node
        return [
            _encode(
                Line(
                    time.decode(), text.decode(errors="backslashreplace"), *source, stream.decode()
                )
            )
            + b"\n"
            for time, stream, text in self._lines(piece)
        ]

    def _sign_of_life(self) -> Iterator[bytes]:
        if self._searched >= STEP_BYTES:
            self._searched = 0
            yield b"\n"

    def _mark_of_drop(self) -> list[bytes]:
        dropped, shares = self._dropped, self._request.shares
        began = min((each.since for each in shares or ()), default=0.0)
        if dropped is None or dropped.last < max(self._since, kept_logs.stamp(began)):
            return []
        why = _REASONS.get(dropped.subject, "its disk was full or failed")
        return [self._mark(dropped.last, f"{self._node} has dropped lines up to here, as {why}")]

    def _mark_unreadable(self, service: str, part: _Piece | Entry, error: Exception) -> None:
        why = error.strerror if isinstance(error, OSError) else str(error)
        text = f"{self._node} cannot read lines of {service} from here to {part.last}: {why}"
        self._marks.add(self._mark(part.first, text))

    def _mark(self, time: str, text: str) -> bytes:
        return _encode(Line(time, text, node=self._node, is_mark=True)) + b"\n"


def _insert(ordered: list[bytes], lines: list[bytes]) -> None:
    if len(lines) * 32 > len(ordered):
        ordered += lines
        ordered.sort()
    else:  # A CronJob leaves thousands of short files, and each would cost a whole sort.
        for line in lines:
            bisect.insort(ordered, line)
