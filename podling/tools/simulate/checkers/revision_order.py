"""A linearizability checker that uses the store's revisions instead of a search.

Every etcd response reports the store's revision, and every write creates the next revision. The
history therefore contains the order of all operations, and three things remain to be checked:

* The order agrees with real time: no operation has an older revision than one that returned before
  it was invoked.
* In this order, each response matches that of `store_model`, including transactions, ranges and
  multi-key deletions.
* Each revision was created by exactly one write: an acknowledged one, or one with unknown outcome
  that matches what reads and watches saw of the revision. A revision that no operation can have
  created means that a write was applied twice, or was rejected and applied anyway.

This takes near-linear time as long as writes with unknown outcome can be told apart, so give every
put a unique value. Otherwise every matching write is tried.

The history must contain every operation that can write, including the revocation of expired leases
(`Recorder.may_happen`).
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from podling.controlplane.store.key_values import Event, KeyValue, tombstone
from podling.controlplane.store.requests import (
    DeleteRangeRequest,
    DeleteRangeResponse,
    LeaseRevokeRequest,
    LeaseRevokeResponse,
    PutRequest,
    PutResponse,
    RangeRequest,
    RangeResponse,
    TxnRequest,
    TxnResponse,
    is_read_only,
    is_serializable,
)
from podling.tools.simulate.checkers.histories import Operation, Outcome
from podling.tools.simulate.checkers.linearizability import Verdict
from podling.tools.simulate.checkers.store_model import Evaluation, Timeline, comparable

_JUDGED = (RangeRequest, PutRequest, DeleteRangeRequest, TxnRequest, LeaseRevokeRequest)


def check_revisions(
    history: Sequence[Operation],
    events: Iterable[Event] = (),
    timeline: Timeline | None = None,
) -> Verdict:
    """Check a history of etcd requests for linearizability.

    Only key-value requests and lease revocations are considered. `events` holds the events that
    watches received, in any order. `timeline` is the store's content before the history began, and
    is advanced to its content at the end.
    """
    return RevisionOrder(timeline).check(history, events)


class RevisionOrder:
    """Checks a long history for linearizability in consecutive parts.

    Every operation with a known outcome must have returned before the next part began. Operations
    with unknown outcome may still take effect in any later part.
    """

    def __init__(self, timeline: Timeline | None = None) -> None:
        self.timeline = Timeline() if timeline is None else timeline
        self._pending = list[Operation]()

    def check(self, history: Sequence[Operation], events: Iterable[Event] = ()) -> Verdict:
        """Check the next part of the history. Do not call this again after a violation."""
        judged = self._pending + [
            each
            for each in history
            if each.outcome is not Outcome.FAILED and isinstance(each.request, _JUDGED)
        ]
        floors, problem = _check_real_time(judged)
        if problem is not None:
            return problem
        replay = _Replay(judged, events, self.timeline, floors)
        verdict = replay.run()
        self._pending = replay.still_unknown()
        return verdict


def _made_its_revision(response: Any) -> bool:
    """Return whether the response shows that the operation wrote something."""
    if isinstance(response, TxnResponse):
        return any(_made_its_revision(each) for each in response.responses)
    if isinstance(response, DeleteRangeResponse):
        return response.deleted > 0
    return isinstance(response, PutResponse)


def may_be_stale(request: Any) -> bool:
    if isinstance(request, TxnRequest):
        return is_read_only(request) and is_serializable(request)
    return isinstance(request, RangeRequest) and request.serializable


def _check_real_time(history: Sequence[Operation]) -> tuple[list[int], Verdict | None]:
    """Check that revisions agree with real time.

    Return, for each operation, the newest revision known before it was invoked, and a verdict if
    there is a violation.
    """
    floors = [0] * len(history)
    invocations = sorted(range(len(history)), key=lambda number: history[number].invoked)
    returns = iter(
        sorted(
            (each for each in history if each.outcome is Outcome.OK),
            key=lambda each: each.returned,
        )
    )
    newest: Operation | None = None
    ended = next(returns, None)
    for number in invocations:
        operation = history[number]
        while ended is not None and ended.returned < operation.invoked:
            if newest is None or ended.response.revision > newest.response.revision:
                newest = ended
            ended = next(returns, None)
        if newest is None:
            continue
        floor = floors[number] = newest.response.revision
        if operation.outcome is not Outcome.OK or may_be_stale(operation.request):
            continue
        revision = operation.response.revision
        if _made_its_revision(operation.response) and revision <= floor:
            reason = f"the write that made revision {revision} began when {floor} was known"
        elif revision < floor:
            reason = (
                f"stale response at revision {revision}: the request began after {floor} was known"
            )
        else:
            continue
        return floors, Verdict(False, reason, (newest, operation))
    return floors, None


class _Unknown:
    """The operations with unknown outcome, indexed by the keys and values they would write."""

    def __init__(self) -> None:
        self.placed = set[int]()
        """The `id()` of each operation that is currently assumed to have taken effect."""
        self._all = list[tuple[int, Operation]]()
        self._by_put: dict[tuple[bytes, bytes | None], list[tuple[int, Operation]]] = {}

    def add(self, floor: int, operation: Operation) -> None:
        """Add an operation that took effect after revision `floor`, or never."""
        self._all.append((floor, operation))
        for put in _puts(operation.request):
            value = None if put.ignore_value else put.value
            self._by_put.setdefault((put.key, value), []).append((floor, operation))

    def left(self) -> list[Operation]:
        return [each for _, each in self._all if id(each) not in self.placed]

    def candidates(self, revision: int, saw: Iterable[KeyValue]) -> Iterator[Operation]:
        """Yield the operations that may have created `revision`, given the records `saw` observed
        at it.
        """
        found = self._all
        for kv in saw:
            if kv.version:
                found = self._by_put.get((kv.key, kv.value), [])
                found = found + self._by_put.get((kv.key, None), [])
                break
        for floor, operation in found:
            if floor < revision and id(operation) not in self.placed:
                yield operation


class _Replay:
    """Replays one history against the model in revision order."""

    def __init__(
        self,
        history: Sequence[Operation],
        events: Iterable[Event],
        timeline: Timeline,
        floors: Sequence[int],
    ) -> None:
        self._timeline = timeline
        self._first = timeline.revision
        self._writes: dict[int, list[Operation]] = {}
        self._others: dict[int, list[Operation]] = {}
        self._unknown = _Unknown()
        self._seen: dict[int, dict[KeyValue, Operation | None]] = {}
        """Per revision, the records observed and one operation that observed each (None for a
        watch).
        """
        for floor, operation in zip(floors, history, strict=True):
            if operation.outcome is not Outcome.OK:
                self._unknown.add(floor, operation)
                continue
            wrote = _made_its_revision(operation.response)
            chosen = self._writes if wrote else self._others
            chosen.setdefault(operation.response.revision, []).append(operation)
            for kv in _records(operation.request, operation.response):
                self._seen.setdefault(kv.mod_revision, {}).setdefault(kv, operation)
        for event in events:
            kv = event.kv
            kv = tombstone(kv.key, kv.mod_revision) if event.deleted else kv
            self._seen.setdefault(kv.mod_revision, {}).setdefault(kv, None)
        self._last = max(self._first, *self._writes, *self._others, *self._seen, 0)
        self._chosen = list[Operation]()
        """The operations currently assumed to have created each revision after the first."""
        self._deepest = -1
        self._verdict = Verdict(True)

    def run(self) -> Verdict:
        for problem in (self._check_beginning(), self._read_at(self._first)):
            if problem is not None:
                return problem
        if self._first == self._last:
            return Verdict(True)
        stack = [self._options(self._first + 1)]
        while stack:
            revision = self._first + len(stack)
            self._timeline.roll_back(revision - 1)
            while len(self._chosen) >= len(stack):
                self._unknown.placed.discard(id(self._chosen.pop()))
            option = next(stack[-1], None)
            if option is None:
                stack.pop()
                continue
            problem = self._make(revision, option)
            if problem is not None:
                self._note(revision, problem)
            elif revision == self._last:
                return Verdict(True)
            else:
                stack.append(self._options(revision + 1))
        return self._verdict

    def still_unknown(self) -> list[Operation]:
        """Return the operations with unknown outcome that did not take effect in the order
        found.
        """
        return self._unknown.left()

    def _check_beginning(self) -> Verdict | None:
        """Check that only reads allowed to be stale have a revision from before the timeline's
        start.
        """
        early = [each for r, made in self._writes.items() if r <= self._first for each in made]
        for revision, answered in self._others.items():
            if revision < self._first:
                early += [each for each in answered if not may_be_stale(each.request)]
        if not early:
            return None
        reason = f"the store was at revision {self._first} before this operation"
        return Verdict(False, reason, tuple(early[:1]))

    def _note(self, revision: int, problem: Verdict) -> None:
        """Remember `problem` if this attempt got further than any other. Only that one is
        reported.
        """
        if revision > self._deepest:
            self._deepest, self._verdict = revision, problem

    def _options(self, revision: int) -> Iterator[Operation]:
        """Yield the operations that may have created `revision`."""
        writes = self._writes.get(revision, [])
        if len(writes) > 1:
            reason = f"{len(writes)} writes say that they made revision {revision}"
            self._note(revision, Verdict(False, reason, tuple(writes)))
            return
        if writes:
            yield writes[0]
            return
        # A response to the revocation of a lease does not show whether there were any keys.
        for operation in self._others.get(revision, ()):
            if isinstance(operation.response, LeaseRevokeResponse):
                yield operation
        requests = list[Any]()
        saw = self._seen.get(revision, {})
        for operation in self._unknown.candidates(revision, saw):
            # Equal requests are interchangeable, so only one of them is tried.
            if operation.request not in requests and self._fits(operation, revision):
                requests.append(operation.request)
                yield operation
        reason = (
            f"revision {revision} was made by no write of this history"
            f" (what was seen of it: {', '.join(map(str, saw)) or 'nothing'})"
        )
        observers = [each for each in saw.values() if each is not None][:1]
        observers = observers or self._others.get(revision, [])[:1]
        self._note(revision, Verdict(False, reason, tuple(observers)))

    def _fits(self, operation: Operation, revision: int) -> bool:
        seen = set(self._seen.get(revision, ()))
        if isinstance(operation.request, LeaseRevokeRequest):
            # A long history has thousands of possible expiries, and evaluating one reads all keys.
            before = (kv for each in seen for kv in self._timeline.range(each.key, b"", revision))
            if any(kv.lease != operation.request.id for kv in before):
                return False
        changes = Evaluation(self._timeline, operation.request).changes
        return bool(changes) and seen <= set(changes.values())

    def _make(self, revision: int, write: Operation) -> Verdict | None:
        """Apply `write` to the model and compare the result with what clients observed of
        `revision`.
        """
        evaluation = Evaluation(self._timeline, write.request)
        if not evaluation.changes:
            reason = f"revision {revision} cannot have been made by a write that changes nothing"
            return self._mismatch(reason, write, evaluation.response)
        if write.outcome is Outcome.OK and comparable(evaluation.response) != comparable(
            write.response
        ):
            return self._mismatch(f"at revision {revision}", write, evaluation.response)
        for kv, observer in self._seen.get(revision, {}).items():
            if evaluation.changes.get(kv.key) != kv:
                who = observer.client if observer is not None else "a watch"
                reason = f"{who} saw {kv} at revision {revision}, which this write did not produce"
                observers = () if observer is None else (observer,)
                return Verdict(False, reason, (write, *observers))
        self._timeline.extend(evaluation.changes)
        self._chosen.append(write)
        if write.outcome is not Outcome.OK:
            self._unknown.placed.add(id(write))
        return self._read_at(revision)

    def _read_at(self, revision: int) -> Verdict | None:
        """Compare every response at `revision` with the model's content at that revision."""
        maker = self._chosen[-1] if self._chosen else None
        for operation in self._others.get(revision, ()):
            if operation is maker:
                continue
            evaluation = Evaluation(self._timeline, operation.request)
            if evaluation.changes or comparable(evaluation.response) != comparable(
                operation.response
            ):
                return self._mismatch(f"at revision {revision}", operation, evaluation.response)
        return None

    def _mismatch(self, where: str, operation: Operation, expected: Any) -> Verdict:
        """Return a verdict with the expected response and the writer of a record the response
        lacks.
        """
        observed = set(_records(operation.request, operation.response))
        missing = [kv for kv in _records(operation.request, expected) if kv not in observed]
        newest = max((kv.mod_revision for kv in missing), default=0)
        made = newest - self._first - 1
        writers = (self._chosen[made],) if 0 <= made < len(self._chosen) else ()
        lost = f", so that revision {newest} is lost or was not seen" if writers else ""
        reason = f"{where}, the answer to {operation.client} would be {expected}{lost}"
        return Verdict(False, reason, (*writers, operation))


def _puts(request: Any) -> Iterator[PutRequest]:
    """Yield every put in `request`, including those in both branches of a transaction."""
    if isinstance(request, PutRequest):
        yield request
    elif isinstance(request, TxnRequest):
        for operation in (*request.success, *request.failure):
            yield from _puts(operation)


def _records(request: Any, response: Any) -> Iterator[KeyValue]:
    """Yield every complete key-value record in a response."""
    if isinstance(request, RangeRequest) and isinstance(response, RangeResponse):
        if not request.keys_only:
            yield from response.kvs
    elif isinstance(response, PutResponse):
        if response.prev_kv is not None:
            yield response.prev_kv
    elif isinstance(response, DeleteRangeResponse):
        yield from response.prev_kvs
    elif isinstance(request, TxnRequest) and isinstance(response, TxnResponse):
        branch = request.success if response.succeeded else request.failure
        for nested, answer in zip(branch, response.responses, strict=False):
            yield from _records(nested, answer)
