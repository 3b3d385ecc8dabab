"""A model of the store whose search is the referee for the check by revisions."""

from collections.abc import Hashable
from typing import Any, NamedTuple

from podling.controlplane.store.key_values import KeyValue
from podling.tools.simulate.checkers.store_model import (
    FIRST_REVISION,
    Evaluation,
    comparable,
    within,
)


class Log(NamedTuple):
    """An immutable implementation of `Records`. It is slow, and only suits a few dozen records."""

    revision: int = FIRST_REVISION
    entries: tuple[KeyValue, ...] = ()

    def range(self, key: bytes, range_end: bytes, revision: int) -> list[KeyValue]:
        newest = {
            kv.key: kv
            for kv in self.entries
            if kv.mod_revision <= revision and within(kv.key, key, range_end)
        }
        return [kv for _, kv in sorted(newest.items()) if kv.version]


class StoreModel:
    """A `Model` of the whole store, for the search in `linearizability`.

    Leave serializable reads out of the history, because they need not be linearizable.
    """

    def __init__(self, first: Log = Log()) -> None:  # noqa: B008 - a value
        self._first = first

    def initial(self) -> Hashable:
        return self._first

    def partition(self, request: Any) -> Hashable:
        """Return a constant: all keys share one revision counter, so there is only one
        partition.
        """
        return None

    def apply(self, state: Log, request: Any) -> tuple[Log, Any]:
        done = Evaluation(state, request)
        return Log(done.revision, state.entries + tuple(done.changes.values())), done.response

    def agrees(self, expected: Any, observed: Any) -> bool:
        return bool(comparable(expected) == comparable(observed))
