"""Resources of a node should be used up alike: what is left of one is of no use without others."""

from collections.abc import Sequence
from statistics import pstdev

from podling.controlplane.scheduler.node_info import NodeInfo
from podling.controlplane.scheduler.plugins.node_resources_fit import CPU_AND_MEMORY
from podling.controlplane.scheduler.plugins.plugin import MAX_SCORE, Plugin, score_by_usage
from podling.controlplane.scheduler.pod_info import PodInfo, Resources
from podling.controlplane.scheduler.snapshot import Snapshot


class NodeResourcesBalancedAllocation(Plugin[Resources]):
    name = "NodeResourcesBalancedAllocation"

    def __init__(self, resources: Sequence[tuple[str, int]] = CPU_AND_MEMORY) -> None:
        self._names = [name for name, _ in resources]

    def prepare(self, pod: PodInfo, snapshot: Snapshot) -> Resources | None:
        """Not for a pod that requests nothing: it changes no balance."""
        return pod.requests if any(pod.requests.get(name) for name in self._names) else None

    def score(self, state: Resources, nodes: Sequence[NodeInfo]) -> list[float]:
        """75 if the pod leaves the balance as it is, more if it mends it, less if it upsets it."""
        return score_by_usage(
            nodes, lambda node: 75 + (self._balance(node, state) - self._balance(node, {})) / 2
        )

    def _balance(self, node: NodeInfo, more: Resources) -> float:
        """100 if the same share of every resource is requested, 50 if all of one of two is."""
        shares = []
        for name in self._names:
            allocatable = node.facts.allocatable.get(name)
            if allocatable:
                requested = node.requested.get(name, 0) + more.get(name, 0)
                shares.append(min(requested / allocatable, 1.0))
        if len(shares) == 2:  # as a rule; pstdev is a hundred times as slow
            return MAX_SCORE * (1 - abs(shares[0] - shares[1]) / 2)
        return MAX_SCORE * (1 - pstdev(shares)) if shares else MAX_SCORE
