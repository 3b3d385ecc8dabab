"""Computes a node's health taints, and how long a pod tolerates them. Pure.

Source: the Kubernetes document "Taints and Tolerations", and the well-known taints.
"""

from collections.abc import Sequence

from podling.kube.objects import conditions, timestamps
from podling.kube.objects.meta import Object
from podling.kube.objects.node_selection import NO_EXECUTE, NO_SCHEDULE, Toleration

NOT_READY = "node.kubernetes.io/not-ready"
UNREACHABLE = "node.kubernetes.io/unreachable"
UNSCHEDULABLE = "node.kubernetes.io/unschedulable"
MEMORY_PRESSURE = "node.kubernetes.io/memory-pressure"
DISK_PRESSURE = "node.kubernetes.io/disk-pressure"
PID_PRESSURE = "node.kubernetes.io/pid-pressure"
NETWORK_UNAVAILABLE = "node.kubernetes.io/network-unavailable"

SHORTEST_STAY = 5
"""Minimum seconds before evicting a pod that arrived after the taint, as its successor may do so
too.
"""

#: Condition -> the taint it brings while it is True.
_PRESSURES = {
    "MemoryPressure": MEMORY_PRESSURE,
    "DiskPressure": DISK_PRESSURE,
    "PIDPressure": PID_PRESSURE,
    "NetworkUnavailable": NETWORK_UNAVAILABLE,
}
_OURS = frozenset(
    {(key, NO_SCHEDULE) for key in (NOT_READY, UNREACHABLE, UNSCHEDULABLE, *_PRESSURES.values())}
    | {(NOT_READY, NO_EXECUTE), (UNREACHABLE, NO_EXECUTE)}
)


def ready_status(node: Object) -> str:
    """Return the status of the node's Ready condition: True, False or Unknown."""
    return conditions.status_of(node, "Ready")


def has_reported(node: Object) -> bool:
    """Whether the kubelet has ever reported the condition Ready."""
    return conditions.of(node, "Ready") is not None


def wanted(node: Object, *, evict: bool, now: float) -> list[Object]:
    """Return the taints that a node should have: other parties' taints, plus those for its
    conditions.

    `evict` says whether a node that is not ready gets NoExecute taints.
    """
    old = list((node.get("spec") or {}).get("taints") or ())
    kept = [taint for taint in old if (taint.get("key"), taint.get("effect")) not in _OURS]
    known = {(taint.get("key"), taint.get("effect")): taint for taint in old}
    for key, effect in _due(node, evict=evict):
        fresh = {"key": key, "effect": effect, "timeAdded": timestamps.format_time(now)}
        kept.append(known.get((key, effect), fresh))
    return kept


def _due(node: Object, *, evict: bool) -> list[tuple[str, str]]:
    due = []
    listed = (node.get("status") or {}).get("conditions")
    ready = ready_status(node)
    if ready != "True" and has_reported(node):
        key = NOT_READY if ready == "False" else UNREACHABLE
        due.append((key, NO_SCHEDULE))
        if evict:
            due.append((key, NO_EXECUTE))
    if (node.get("spec") or {}).get("unschedulable"):
        due.append((UNSCHEDULABLE, NO_SCHEDULE))
    due += [
        (key, NO_SCHEDULE)
        for condition, key in _PRESSURES.items()
        if conditions.is_true(listed, condition)
    ]
    return due


def eviction_time(
    tolerations: Sequence[Toleration], evicting: Sequence[Object], noticed: float, arrived: float
) -> float | None:
    """Return the Unix time at which a pod must leave a node with these NoExecute taints; None if
    never.

    A toleration without seconds holds forever, and one with 0 or less not at all. Taints set by
    people have no timestamp, so they count from when they were `noticed`. For a pod that `arrived`
    after a taint, the time counts from its arrival. Only a taint's first toleration counts.
    """
    times = []
    # A timestamp after `noticed` was written before the clock was set back.
    arrived = min(arrived, noticed)
    for taint in evicting:
        matching = [one for one in tolerations if one.tolerates(taint)][:1]
        seconds = [one.seconds for one in matching if one.seconds is not None] if matching else [0]
        if not seconds:
            continue
        added = taint.get("timeAdded")
        since = min(timestamps.parse_time(added), noticed) if added else noticed
        if added and arrived > since:
            times.append(arrived + max(SHORTEST_STAY, min(seconds)))
        else:
            times.append(since + max(0, min(seconds)) if matching else noticed)
    return min(times, default=None)
