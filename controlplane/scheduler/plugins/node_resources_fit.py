"""The NodeResourcesFit plugin, which requires room for a pod's requests and scores by a strategy.

LeastAllocated spreads pods, MostAllocated packs them, and RequestedToCapacityRatio follows a curve.

Source: the Kubernetes document "Resource Bin Packing".
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from podling.controlplane.scheduler.node_info import NodeFacts, NodeInfo
from podling.controlplane.scheduler.plugins.plugin import (
    ACCEPTED,
    MAX_SCORE,
    Change,
    NodeChange,
    Plugin,
    PodChange,
    score_by_usage,
)
from podling.controlplane.scheduler.pod_info import PodInfo, Resources
from podling.controlplane.scheduler.snapshot import Snapshot
from podling.kube.objects import quantity

TOO_MANY_PODS: Final = "Too many pods"
CPU_AND_MEMORY: Final = (("cpu", 1), ("memory", 1))

Strategy = Callable[[int, int], float]
"""Maps (requested, allocatable) of one resource to a score from 0 to 100."""


def is_scored(name: str, requests: Resources) -> bool:
    """Whether a resource counts for a pod. Extended resources and huge pages must be requested."""
    return name in ("cpu", "memory", "ephemeral-storage") or bool(requests.get(name))


def least_allocated(requested: int, allocatable: int) -> float:
    return MAX_SCORE * max(allocatable - requested, 0) / allocatable


def most_allocated(requested: int, allocatable: int) -> float:
    return MAX_SCORE * min(requested, allocatable) / allocatable


@dataclass(frozen=True, slots=True)
class RequestedToCapacityRatio:
    """A strategy that scores utilization by linear interpolation between given points."""

    shape: tuple[tuple[float, float], ...]
    """Points of (utilization in percent, score from 0 to 100), by increasing utilization."""

    def __call__(self, requested: int, allocatable: int) -> float:
        utilization = min(100.0 * requested / allocatable, 100.0)
        before, points_before = self.shape[0]
        for at, points in self.shape:
            if utilization <= at:
                share = (utilization - before) / (at - before) if at > before else 1.0
                return points_before + (points - points_before) * share
            before, points_before = at, points
        return points_before


class NodeResourcesFit(Plugin[PodInfo]):
    name = "NodeResourcesFit"

    def __init__(
        self,
        strategy: Strategy = least_allocated,
        resources: Sequence[tuple[str, int]] = CPU_AND_MEMORY,
        ignored: frozenset[str] = frozenset(),
    ) -> None:
        """`strategy` scores the weighted `resources`. The filter does not check `ignored`
        resources.

        An ignored name without a slash stands for all resources of that domain.
        """
        self._strategy = strategy
        self._resources = resources
        self._ignored = ignored

    def prepare(self, pod: PodInfo, snapshot: Snapshot) -> PodInfo:
        return pod

    def filter(self, state: PodInfo, node: NodeInfo) -> Sequence[str]:
        allocatable = node.facts.allocatable
        reasons = []
        if (len(node.pods) + 1) * quantity.NANO > allocatable.get("pods", 0):
            reasons.append(TOO_MANY_PODS)
        for name, amount in state.requests.items():
            left = allocatable.get(name, 0) - node.requested.get(name, 0)
            if amount > left and amount and not self._is_ignored(name):
                reasons.append(f"Insufficient {name}")
        return reasons or ACCEPTED

    def is_too_large(self, pod: PodInfo, node: NodeInfo) -> bool:
        return any(
            amount > node.facts.allocatable.get(name, 0) and not self._is_ignored(name)
            for name, amount in pod.requests.items()
        )

    def woken_by(self, pod: PodInfo, change: Change) -> bool:
        match change:
            case PodChange(_, None):
                return True
            case PodChange(PodInfo() as old, PodInfo() as new):
                return _has_more(old.requests, new.requests, pod)
            case NodeChange(before, NodeFacts() as after):
                grown = before is None or _has_more(after.allocatable, before.allocatable, pod)
                return grown and self._accepts_alone(pod, after)
        return False

    def _is_ignored(self, name: str) -> bool:
        domain, slash, _ = name.partition("/")
        return name in self._ignored or bool(slash and domain in self._ignored)

    def score(self, state: PodInfo, nodes: Sequence[NodeInfo]) -> list[float]:
        return score_by_usage(nodes, lambda node: self._points(state, node))

    def _points(self, pod: PodInfo, node: NodeInfo) -> float:
        total, weights = 0.0, 0
        for name, weight in self._resources:
            allocatable = node.facts.allocatable.get(name, 0)
            if allocatable and is_scored(name, pod.requests):
                total += weight * self._strategy(_requested(name, pod, node), allocatable)
                weights += weight
        return total / weights if weights else 0.0


def _has_more(one: Resources, other: Resources, pod: PodInfo) -> bool:
    """Whether `one` has more than `other` of something that the pod needs."""
    return any(one.get(name, 0) > other.get(name, 0) for name in ("pods", *pod.requests))


def _requested(name: str, pod: PodInfo, node: NodeInfo) -> int:
    """Return the node's requested amount including the pod. Missing CPU and memory requests get
    defaults.
    """
    if name == "cpu":
        return node.assumed_cpu + pod.assumed_cpu
    if name == "memory":
        return node.assumed_memory + pod.assumed_memory
    return node.requested.get(name, 0) + pod.requests.get(name, 0)
