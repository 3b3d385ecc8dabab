"""How many pods of some sort each topology domain has, kept up to date as pods come and go. Pure.

Affinity and spread ask the same question for every replica of a workload. It is answered once by
looking at every node; from then on each pod that is placed or removed changes one number.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from podling.controlplane.scheduler.node_info import NodeFacts, NodeInfo
from podling.controlplane.scheduler.pod_info import PodInfo

MAX_QUERIES: Final = 32
"""Kept up to date at a time; the least recently used is dropped."""


@dataclass(frozen=True, slots=True)
class PodQuery:
    """Which pods to count, by which label of their nodes. Equal queries have equal answers."""

    topology_key: str

    def matches(self, pod: PodInfo) -> bool:
        raise NotImplementedError

    def domain(self, node: NodeFacts) -> str | None:
        """Where the pods of this node count; None: nowhere."""
        return node.labels.get(self.topology_key)

    def count_on(self, node: NodeInfo) -> int:
        return sum(map(self.matches, node.pods.values()))


class DomainCounts:
    """The answers to recent queries."""

    def __init__(self) -> None:
        self._recent: list[tuple[PodQuery, dict[str, int]]] = []

    def count(self, query: PodQuery, nodes: Iterable[NodeInfo]) -> Mapping[str, int]:
        """For every domain of `nodes`, also the empty ones."""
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
        """The pod came to the node (`by` is 1) or left it (-1)."""
        for query, counts in self._recent:
            if query.matches(pod) and (domain := query.domain(node)) is not None:
                counts[domain] += by

    def clear(self) -> None:
        """The nodes have changed."""
        self._recent = []
