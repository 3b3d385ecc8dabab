"""Chooses the node for a pod, or explains why there is none. Pure.

Filters leave the feasible nodes, scores rank them, and the rng breaks ties. In a large cluster not
every node is tried: starting from a random position, nodes are tried until enough are feasible.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from podling.controlplane.scheduler.cycle import Cycle, Rejection
from podling.controlplane.scheduler.node_info import NodeInfo
from podling.controlplane.scheduler.plugins.node_affinity import NodeAffinity
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.profiles import Profile
from podling.controlplane.scheduler.snapshot import Snapshot
from podling.kube.objects import label_selectors

if TYPE_CHECKING:
    from random import Random

NO_NODES: Final = "no nodes available to schedule pods"


@dataclass(frozen=True, slots=True)
class Placement:
    """The decision to place a pod on a node."""

    node_name: str
    feasible: int
    """Number of feasible nodes among those that were tried."""
    as_good: Sequence[NodeInfo] = field(default=(), compare=False)
    """The other nodes with the highest score."""


@dataclass(frozen=True, slots=True)
class Unschedulable:
    """The decision that no node can take the pod."""

    message: str
    """The explanation: `0/3 nodes are available: 1 Insufficient cpu, 2 node(s) were
    unschedulable.`
    """
    rejected_by: frozenset[str] = frozenset()
    """Names of the plugins that rejected a node; empty if there are no nodes."""


def decide(
    pod: PodInfo, snapshot: Snapshot, profile: Profile, rng: "Random"
) -> Placement | Unschedulable:
    if not snapshot.nodes:
        return Unschedulable(NO_NODES)
    cycle = Cycle(pod, snapshot, profile)
    if cycle.rejection is not None:
        [why] = cycle.rejection.reasons
        message = f"0/{len(snapshot.nodes)} nodes are available: {why}."
        return Unschedulable(message, frozenset((cycle.rejection.plugin.name,)))
    likely = snapshot.by_name.get(pod.nominated_node or _required_node(pod, profile))
    if likely is not None and cycle.filter_promised(likely) is None:
        return Placement(likely.facts.name, 1)
    enough = profile.feasible_nodes_to_find(len(snapshot.nodes))
    rejections: list[Rejection] = []
    feasible: list[NodeInfo] = []
    check = cycle.filter_promised if snapshot.nominated else cycle.filter
    for node in _from_anywhere(snapshot.nodes, enough, rng):
        rejection = check(node)
        if rejection is not None:
            rejections.append(rejection)
            continue
        feasible.append(node)
        if len(feasible) == enough:
            break
    if not feasible:
        reasons = Counter(reason for each in rejections for reason in each.reasons)
        rejected_by = (each.plugin.name for each in rejections)
        return Unschedulable(_message(len(snapshot.nodes), reasons), frozenset(rejected_by))
    best = _best(cycle, feasible)
    chosen = best.pop(rng.randrange(len(best)))
    return Placement(chosen.facts.name, len(feasible), best)


def _required_node(pod: PodInfo, profile: Profile) -> str:
    """Return the single node that the pod's affinity requires, as for a DaemonSet pod, or else
    "".
    """
    if pod.nodes.terms and len(pod.nodes.terms) == 1 and profile.filters_by(NodeAffinity.name):
        for requirement in pod.nodes.terms[0].fields.requirements:
            if requirement.operator == label_selectors.IN and len(requirement.values) == 1:
                return next(iter(requirement.values))
    return ""


def _from_anywhere(nodes: Sequence[NodeInfo], enough: int, rng: "Random") -> Iterator[NodeInfo]:
    start = rng.randrange(len(nodes)) if len(nodes) > enough else 0
    return map(nodes.__getitem__, range(start - len(nodes), start))


def _best(cycle: Cycle, nodes: Sequence[NodeInfo]) -> list[NodeInfo]:
    totals = cycle.score(nodes)
    best = max(totals)
    return [node for node, total in zip(nodes, totals, strict=True) if total == best]


def _message(nodes: int, reasons: Counter[str]) -> str:
    """Format upstream's FitError message: the counts and reasons, sorted as strings."""
    parts = sorted(f"{count} {reason}" for reason, count in reasons.items())
    return f"0/{nodes} nodes are available: {', '.join(parts)}."
