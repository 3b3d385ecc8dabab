"""The InterPodAffinity plugin, which enforces and scores pod affinity and anti-affinity.

Two pods are near each other if their nodes have the same value of a term's topology key, which
defines a *domain*. For the pod being scheduled, the plugin works out once which domains have pods
that its terms match, and which are closed to it by the terms of existing pods. A pod with affinity
to pods like itself may be the first of them. Source: the page "Assigning Pods to Nodes".
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from podling.controlplane.scheduler.domain_counts import PodQuery
from podling.controlplane.scheduler.node_info import NodeFacts, NodeInfo
from podling.controlplane.scheduler.plugins.plugin import (
    ACCEPTED,
    MAX_SCORE,
    Change,
    NodeChange,
    Plugin,
    PodChange,
    PodRejected,
)
from podling.controlplane.scheduler.pod_info import PodAffinity, PodInfo, PodTerm
from podling.controlplane.scheduler.snapshot import Snapshot

AFFINITY: Final = "node(s) didn't match pod affinity rules"
ANTI_AFFINITY: Final = "node(s) didn't match pod anti-affinity rules"
EXISTING_ANTI_AFFINITY: Final = "node(s) didn't satisfy existing pods anti-affinity rules"


@dataclass(frozen=True, slots=True)
class _MatchedBy(PodQuery):
    """A query for the pods that match all of the terms."""

    terms: tuple[PodTerm, ...]

    def matches(self, pod: PodInfo) -> bool:
        return all(term.matches(pod) for term in self.terms)


@dataclass(frozen=True, slots=True)
class _Having(PodQuery):
    affinity: PodAffinity

    def matches(self, pod: PodInfo) -> bool:
        return pod.affinity == self.affinity


@dataclass(frozen=True, slots=True)
class Matches:
    """The number of pods that one affinity term matches in each topology domain."""

    topology_key: str
    counts: Mapping[str, int]

    def at(self, node: NodeInfo) -> int | None:
        """Return the number of matching pods in the node's domain, or None if the node has no
        domain.
        """
        value = node.facts.labels.get(self.topology_key)
        return None if value is None else self.counts.get(value, 0)


@dataclass(frozen=True, slots=True)
class Neighbours:
    """The per-domain counts of the other pods that affect one pod's affinity and anti-affinity."""

    near: tuple[Matches, ...]
    first: bool
    """Whether the pod requires affinity to pods like itself, and none exists yet."""
    apart: tuple[Matches, ...]
    closed: tuple[Matches, ...]
    """The existing pods whose required anti-affinity excludes this pod."""
    weights: tuple[tuple[int, Matches], ...]
    """The preferred terms with their weights: positive for affinity, negative for anti-affinity."""


class InterPodAffinity(Plugin[Neighbours]):
    name = "InterPodAffinity"
    across_nodes = True
    unresolvable = frozenset({AFFINITY})

    def __init__(self, hard_weight: int = 1, *, heeds_existing: bool = True) -> None:
        """`hard_weight` is the score for each existing pod whose required affinity matches the new
        pod.

        `heeds_existing` says whether existing pods' terms are scored for a pod without preferred
        terms.
        """
        self._hard_weight = hard_weight
        self._heeds_existing = heeds_existing

    def prepare(self, pod: PodInfo, snapshot: Snapshot) -> Neighbours | None:
        if pod.unreadable:
            raise PodRejected(f"parsing pod: {pod.unreadable}")
        own = pod.affinity
        if not (any(own) or snapshot.affinities):
            return None
        closed, weights = tuple(_closed(pod, snapshot)), tuple(self._weights(pod, snapshot))
        if not (any(own) or closed or weights):
            return None
        near = tuple(_find(_MatchedBy(term.topology_key, own.near), snapshot) for term in own.near)
        return Neighbours(
            near=near,
            first=not any(any(found.counts.values()) for found in near)
            and all(term.matches(pod) for term in own.near),
            apart=tuple(_matched_by(term, snapshot) for term in own.apart),
            closed=closed,
            weights=weights,
        )

    def filter(self, state: Neighbours, node: NodeInfo) -> Sequence[str]:
        for found in state.near:
            count = found.at(node)
            if count is None or (count == 0 and not state.first):
                return (AFFINITY,)
        if any(found.at(node) for found in state.apart):
            return (ANTI_AFFINITY,)
        if any(found.at(node) for found in state.closed):
            return (EXISTING_ANTI_AFFINITY,)
        return ACCEPTED

    def score(self, state: Neighbours, nodes: Sequence[NodeInfo]) -> list[float] | None:
        if not state.weights:
            return None
        totals = [
            sum(weight * (found.at(node) or 0) for weight, found in state.weights) for node in nodes
        ]
        least, most = min(totals), max(totals)
        if least == most:
            return None
        return [MAX_SCORE * (total - least) / (most - least) for total in totals]

    def woken_by(self, pod: PodInfo, change: Change) -> bool:
        match change:
            case NodeChange(None, _):
                return True
            case NodeChange(NodeFacts() as before, NodeFacts() as after):
                keys = (term.topology_key for term in (*pod.affinity.near, *pod.affinity.apart))
                return any(before.labels.get(key) != after.labels.get(key) for key in keys)
            case PodChange(PodInfo() as was, PodInfo() as now) if was.labels == now.labels:
                return False  # As upstream, the labels of a namespace wake no pod.
            case PodChange(PodInfo(), PodInfo() as now) if now.key == pod.key:
                return True
            case PodChange(old, new):
                is_nearer = _attracts(new, pod) and not _attracts(old, pod)
                return is_nearer or (_repels(old, pod) and not _repels(new, pod))
        return False

    def _weights(self, pod: PodInfo, snapshot: Snapshot) -> Iterator[tuple[int, Matches]]:
        for weight, term in pod.affinity.preferred:
            yield weight, _matched_by(term, snapshot)
        if not (self._heeds_existing or pod.affinity.preferred):
            return
        for affinity in snapshot.affinities:
            required = tuple((self._hard_weight, term) for term in affinity.near)
            for weight, term in affinity.preferred + required:
                if weight and term.matches(pod):
                    yield weight, _find(_Having(term.topology_key, affinity), snapshot)


def _attracts(other: PodInfo | None, pod: PodInfo) -> bool:
    terms = pod.affinity.near
    return other is not None and bool(terms) and all(term.matches(other) for term in terms)


def _repels(other: PodInfo | None, pod: PodInfo) -> bool:
    return other is not None and (
        any(term.matches(other) for term in pod.affinity.apart)
        or any(term.matches(pod) for term in other.affinity.apart)
    )


def _find(query: PodQuery, snapshot: Snapshot) -> Matches:
    return Matches(query.topology_key, snapshot.count(query))


def _matched_by(term: PodTerm, snapshot: Snapshot) -> Matches:
    return _find(_MatchedBy(term.topology_key, (term,)), snapshot)


def _closed(pod: PodInfo, snapshot: Snapshot) -> Iterator[Matches]:
    for affinity in snapshot.affinities:
        for term in affinity.apart:
            if term.matches(pod):
                yield _find(_Having(term.topology_key, affinity), snapshot)
