"""Ranks the pods of a ReplicaSet for deletion when it scales down. Pure.

In order of weight: not bound to a node; Pending before Unknown before Running; not ready; the
lowest `controller.kubernetes.io/pod-deletion-cost`; on a node with many pods of the same workload;
ready for the shortest time (by powers of two, so that a second's difference decides nothing among
old pods); most restarts of containers, then of sidecars; youngest.
Source: the Kubernetes document "ReplicaSet: scaling down".
"""

import math
from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Any

from podling.kube.objects import meta, pod_resources, pod_state, timestamps
from podling.kube.objects.meta import Object

DELETION_COST = "controller.kubernetes.io/pod-deletion-cost"

_PHASES = {"Pending": 0, "Unknown": 1, "Running": 2}


def rank_for_deletion(
    pods: Sequence[Object], related: Iterable[Object], count: int, now: float
) -> list[Object]:
    """The `count` pods to delete.

    `related` are the pods of the whole workload, those of other ReplicaSets of the same Deployment
    included: they decide what a crowded node is.
    """
    crowd = Counter(map(pod_state.node_name, filter(pod_state.is_active, related)))
    ranked = sorted(pods, key=lambda pod: _rank(pod, crowd, now))
    return ranked[:count]


def progress(pod: Object) -> tuple[Any, ...]:
    """Return the sort key of Jobs, which ignore costs and crowds, and compare exact times."""
    return (
        *_stage(pod),
        -(pod_state.ready_since(pod) or 0),
        -pod_state.restarts(pod),
        -_sidecar_restarts(pod),
        -_created(pod),
    )


def _stage(pod: Object) -> tuple[bool, int, bool]:
    phase = _PHASES.get(pod_state.phase(pod), 2)
    return bool(pod_state.node_name(pod)), phase, pod_state.is_ready(pod)


def _rank(pod: Object, crowd: Counter[str], now: float) -> tuple[Any, ...]:
    node, since = pod_state.node_name(pod), pod_state.ready_since(pod)
    return (
        *_stage(pod),
        _cost(pod),
        -crowd[node],
        0.0 if since is None else _magnitude(now - since),
        -pod_state.restarts(pod),
        -_sidecar_restarts(pod),
        _magnitude(now - _created(pod)),
        meta.uid(pod),
    )


def _sidecar_restarts(pod: Object) -> int:
    containers = pod["spec"].get("initContainers") or ()
    sidecars = {one["name"] for one in containers if pod_resources.is_sidecar(one)}
    statuses = (pod.get("status") or {}).get("initContainerStatuses") or ()
    counts = (one.get("restartCount", 0) for one in statuses if one.get("name") in sidecars)
    return max(counts, default=0)


def _magnitude(seconds: float) -> int:
    """Upstream takes the logarithm of nanoseconds, which decides where the steps are."""
    return int(math.log2(seconds * 1e9)) if seconds > 0 else -1


def _created(pod: Object) -> float:
    text = meta.metadata(pod).get("creationTimestamp")
    return timestamps.parse_time(text) if text else 0.0


def _cost(pod: Object) -> int:
    try:
        return int(meta.annotations(pod).get(DELETION_COST, "0"))
    except ValueError:
        return 0
