"""The NodeResourcesBalancedAllocation plugin, which prefers nodes with evenly used resources.

What is left of one resource is useless without the others.
"""

from collections.abc import Sequence
from statistics import pstdev

from podling.controlplane.scheduler.node_info import NodeInfo
from podling.controlplane.scheduler.plugins.node_resources_fit import CPU_AND_MEMORY, is_scored
from podling.controlplane.scheduler.plugins.plugin import MAX_SCORE, Plugin, score_by_usage
from podling.controlplane.scheduler.pod_info import PodInfo, Resources
from podling.controlplane.scheduler.snapshot import Snapshot


class NodeResourcesBalancedAllocation(Plugin[Resources]):
    name = "NodeResourcesBalancedAllocation"

    def __init__(self, resources: Sequence[tuple[str, int]] = CPU_AND_MEMORY) -> None:
        self._names = [name for name, _ in resources]

    def prepare(self, pod: PodInfo, snapshot: Snapshot) -> Resources | None:
        """Return the pod's requests, or None if it requests nothing and so changes no balance."""
        return pod.requests if any(pod.requests.get(name) for name in self._names) else None

    def score(self, state: Resources, nodes: Sequence[NodeInfo]) -> list[float]:
        """Score 75 if the pod leaves a node's balance unchanged, more if it improves it, less if
        not.
        """
        names = [name for name in self._names if is_scored(name, state)]
        return score_by_usage(
            nodes,
            lambda node: (
                75 + (self._balance(node, names, state) - self._balance(node, names, {})) / 2
            ),
        )

    def _balance(self, node: NodeInfo, names: Sequence[str], more: Resources) -> float:
        """Return the node's balance: 100 if all resources are equally used, 50 if just one of two
        is full.
        """
        shares = []
        for name in names:
            allocatable = node.facts.allocatable.get(name)
            if allocatable:
                requested = node.requested.get(name, 0) + more.get(name, 0)
                shares.append(min(requested / allocatable, 1.0))
        if len(shares) == 2:  # as a rule; pstdev is a hundred times as slow
            return MAX_SCORE * (1 - abs(shares[0] - shares[1]) / 2)
        return MAX_SCORE * (1 - pstdev(shares)) if shares else MAX_SCORE
