"""Remembers the entries of the log that are no heartbeats, and what became of them. Pure."""

from typing import Any, Final

Json = dict[str, Any]

WRITES_MAX: Final = 100
ROUTINE: Final = (
    "put /registry/leases/",
    "put /registry/masterleases/",
    "put /registry/events/",
    "put compact_rev_key",
    "Lease",
    "Compaction",
)
"""The beginnings of the subjects of entries that the cluster keeps writing by itself."""


def is_routine(subject: str) -> bool:
    return not subject or subject.startswith(ROUTINE)


class LogWrites:
    """A write is `open` until an entry at its index is committed. If that has the same term, it is
    `committed`, and otherwise it is `lost`.
    """

    def __init__(self) -> None:
        self._writes: dict[tuple[int, int], Json] = {}
        """By index and term."""

    def note(self, log: Json) -> None:
        """Take the end of one replica's log. A replica of an earlier release has no subjects."""
        first = log["last"] - len(log["terms"]) + 1
        terms = dict(enumerate(log["terms"], first))
        for index, subject in enumerate(log.get("subjects", ()), first):
            if not is_routine(subject):
                write = {"index": index, "term": terms[index], "subject": subject, "state": "open"}
                self._writes.setdefault((index, terms[index]), write)
        for key in sorted(self._writes)[:-WRITES_MAX]:
            del self._writes[key]
        for (index, term), write in self._writes.items():
            if write["state"] == "open" and index <= log["commit"]:
                write["state"] = _fate(term, index, terms) or "open"

    def newest_first(self) -> list[Json]:
        return [self._writes[key] for key in sorted(self._writes, reverse=True)]


def _fate(term: int, index: int, terms: dict[int, int]) -> str:
    """Judge an entry by a log that is committed at its index; "" if the log's end cannot tell."""
    if index in terms:
        return "committed" if terms[index] == term else "lost"
    # The leader of a term never drops an entry that it has made, so a later one proves this one.
    return "committed" if term in terms.values() else ""
