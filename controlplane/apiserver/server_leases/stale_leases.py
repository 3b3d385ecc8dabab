"""Detects API server keys that are no longer renewed but do not expire. Pure.

A key normally expires with its lease. But a store that was restored from a backup, or copied key by
key, may have keys whose lease it does not know. They would send clients to dead servers forever
(kubernetes/kubernetes#86812). So each server also checks, by its own clock, that the others renew
their keys.

Example with `step=10` and `longest=45`: a key that has the same revision in the checks at 0, 10,
20, 30, 40 and 50 s has been silent for 50 s, and is stale. If the store was down from 10 s to 600
s, the check at 600 s counts as only one step, because no server could renew.
"""

from collections.abc import Iterable

from podling.controlplane.apiserver.storage.interface import KeyValue


class StaleLeases:
    """Tracks how long each lease key has had its current revision."""

    def __init__(self, step: float, longest: float) -> None:
        """In seconds: `step` is the most that one check counts, `longest` the age limit."""
        self._step = step
        self._longest = longest
        self._seen: dict[bytes, tuple[int, float]] = {}
        """For each key, its revision and the seconds since that revision was first seen."""
        self._looked_at: float | None = None

    def look(self, keys: Iterable[KeyValue], now: float) -> list[KeyValue]:
        """The keys that have not been renewed for too long; `now` in seconds."""
        passed = 0.0 if self._looked_at is None else min(now - self._looked_at, self._step)
        self._looked_at = now
        before, self._seen = self._seen, {}
        silent = []
        for kv in keys:
            revision, since = before.get(kv.key, (0, 0.0))
            age = since + passed if revision == kv.mod_revision else 0.0
            self._seen[kv.key] = (kv.mod_revision, age)
            if age > self._longest:
                silent.append(kv)
        return silent
