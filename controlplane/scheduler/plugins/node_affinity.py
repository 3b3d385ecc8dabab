"""The NodeAffinity plugin, which applies a pod's node selector and its node affinity."""

from collections.abc import Sequence
from typing import Final

from podling.controlplane.scheduler.node_info import NodeInfo
from podling.controlplane.scheduler.plugins.plugin import (
    ACCEPTED,
    MAX_SCORE,
    Change,
    NodeChange,
    Plugin,
)
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.snapshot import Snapshot
from podling.kube.objects.node_selection import NodeTerm

ENFORCED: Final = "node(s) didn't match scheduler-enforced node affinity"
AFFINITY: Final = "node(s) didn't match Pod's node affinity/selector"


class NodeAffinity(Plugin[PodInfo]):
    name = "NodeAffinity"
    helped_by_preemption = False

    def __init__(
        self, required: Sequence[NodeTerm] = (), preferred: Sequence[tuple[int, NodeTerm]] = ()
    ) -> None:
        """`required` and `preferred` terms are added to every pod. One of the required terms must
        match.
        """
        self._required = required
        self._preferred = tuple(preferred)

    def prepare(self, pod: PodInfo, snapshot: Snapshot) -> PodInfo | None:
        chooses = pod.nodes.selector or pod.nodes.terms is not None or pod.preferred_terms
        return pod if chooses or self._required or self._preferred else None

    def filter(self, state: PodInfo, node: NodeInfo) -> Sequence[str]:
        name, labels = node.facts.name, node.facts.labels
        if self._required and not any(term.matches(name, labels) for term in self._required):
            return (ENFORCED,)
        return ACCEPTED if state.nodes.matches(name, labels) else (AFFINITY,)

    def score(self, state: PodInfo, nodes: Sequence[NodeInfo]) -> list[float] | None:
        terms = state.preferred_terms + self._preferred
        if not terms:
            return None
        totals = [_weights(terms, node) for node in nodes]
        most = max(totals)
        return [MAX_SCORE * total / most for total in totals] if most else None

    def woken_by(self, pod: PodInfo, change: Change) -> bool:
        return isinstance(change, NodeChange) and super().woken_by(pod, change)


def _weights(terms: Sequence[tuple[int, NodeTerm]], node: NodeInfo) -> int:
    """Return the total weight of the preferred terms that the node matches."""
    facts = node.facts
    return sum(weight for weight, term in terms if term.matches(facts.name, facts.labels))
