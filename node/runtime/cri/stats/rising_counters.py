"""Turns sums over a container's living processes into counters that never fall. Pure.

Such a sum falls when a process ends that nobody in the container waits for. Prometheus would take
that for a restart, and report all that is left as new usage.
"""

from collections import Counter
from collections.abc import Iterable, Mapping


class RisingCounters:
    """Adds up how much each sum has risen between measurements, for containers and their pods."""

    def __init__(self) -> None:
        self._latest: dict[str, Mapping[str, int]] = {}
        self._totals: dict[str, Counter[str]] = {}

    def add(self, sandbox_id: str, container_id: str, sums: Mapping[str, int]) -> None:
        """Take a new measurement. A sum that is missing from it keeps its former value."""
        before = self._latest.get(container_id, {})
        risen = {name: max(0, value - before.get(name, 0)) for name, value in sums.items()}
        self._latest[container_id] = {**before, **sums}
        for owner in (sandbox_id, container_id):
            self._totals.setdefault(owner, Counter()).update(risen)

    def total(self, id_: str) -> Counter[str]:
        """Return the counters of a container, or those of a sandbox with its former containers."""
        return Counter(self._totals.get(id_))

    def keep_only(self, ids: Iterable[str]) -> None:
        """Forget all other containers and sandboxes."""
        for id_ in self._totals.keys() - ids:
            del self._totals[id_]
            self._latest.pop(id_, None)
