"""Counts matching pods per topology domain, and keeps the counts current as pods come and go. Pure.

Affinity and topology spread run the same query for every replica of a workload. It is answered once
by scanning every node; after that, each pod that is placed or removed changes one number.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from podling.controlplane.scheduler.node_info import NodeFacts, NodeInfo
from podling.controlplane.scheduler.pod_info import PodInfo

MAX_QUERIES: Final = 32
"""Most queries kept up to date at a time. The least recently used one is dropped."""


@dataclass(frozen=True, slots=True)
class PodQuery:
    """A query that counts certain pods by a label of their nodes. Equal queries have equal
    results.
    """

    topology_key: str

    def matches(self, pod: PodInfo) -> bool:
        raise NotImplementedError

    def domain(self, node: NodeFacts) -> str | None:
        """Return the topology domain in which this node's pods count, or None if they do not
        count.
        """
        return node.labels.get(self.topology_key)

    def count_on(self, node: NodeInfo) -> int:
        return sum(map(self.matches, node.pods.values()))


class DomainCounts:
    """A cache of the per-domain pod counts of recent queries."""

    def __init__(self) -> None:
        self._recent: list[tuple[PodQuery, dict[str, int]]] = []

    def count(self, query: PodQuery, nodes: Iterable[NodeInfo]) -> Mapping[str, int]:
        """Return the query's pod count for every domain of `nodes`, including the empty domains."""
        for index, (known, counts) in enumerate(self._recent):
            if known == query:
                self._recent.insert(0, self._recent.pop(index))
                return counts
        counts = {}
        for node in nodes:
            if (domain := query.domain(node.facts)) is not None:
                counts[domain] = counts.get(domain, 0) + query.count_on(node)
        self._recent = [(query, counts), *self._recent[: MAX_QUERIES - 1]]
        return counts

    def update(self, pod: PodInfo, node: NodeFacts, by: int) -> None:
        """Update the counts for a pod that was added to the node (`by` is 1) or removed from it
        (-1).
        """
        for query, counts in self._recent:
            if query.matches(pod) and (domain := query.domain(node)) is not None:
                counts[domain] += by

    def clear(self) -> None:
        """Drop all cached counts, because the nodes have changed."""
        self._recent = []
