"""Decides what faults have hit, and so what has to keep working. No I/O."""

from collections.abc import Sequence
from dataclasses import dataclass

from podling.cluster.state import faults
from podling.cluster.state.cluster_file import member_of, store_of
from podling.cluster.state.faults import Fault


@dataclass(frozen=True, slots=True)
class Impact:
    """The harm that some simultaneous faults are allowed to do."""

    has_quorum: bool = True
    """Whether some API server can still write."""
    nodes: frozenset[str] = frozenset()
    """The nodes that were hit. A node that has lost only some replicas is not among them."""
    splits_pods: bool = False
    """Whether a link is broken between nodes that stay Ready, so that requests may keep failing."""
    replicas: frozenset[str] = frozenset()
    """The replicas that cannot serve."""


def of(
    in_force: Sequence[Fault], replicas: Sequence[str], nodes: Sequence[str], *, stores: bool = True
) -> Impact:
    down = {name for fault in in_force for name in fault.processes}
    down |= {store_of(fault.target) for fault in in_force if fault.kind == faults.FULL_DISK}
    cuts = [fault for fault in in_force if fault.kind == faults.CUT]

    def reached_by(member: str, others: Sequence[str]) -> list[str]:
        return [
            other
            for other in others
            if not faults.effect(cuts, member, other) and not faults.effect(cuts, other, member)
        ]

    voters = [name for name in replicas if store_of(name) not in down]
    serving = [
        name
        for name in voters
        if name not in down and (not stores or 2 * len(reached_by(name, voters)) > len(replicas))
    ]
    hit = {member_of(name) for name in down}
    hit |= {fault.target for fault in in_force if fault.peer == faults.EVERYBODY}
    hit |= {node for node in nodes if not reached_by(node, serving or replicas)}
    splits_pods = any(
        fault.target in nodes
        and (fault.peer in nodes or (fault.kind, fault.peer) == (faults.DELAY, faults.EVERYBODY))
        for fault in in_force
    )
    broken = frozenset(replicas).difference(serving)
    return Impact(bool(serving), frozenset(nodes) & hit, splits_pods, broken)
