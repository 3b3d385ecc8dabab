"""Which pods a DaemonSet creates and deletes on which nodes; pure.

A daemon's pod is given to its node by the scheduler, which finds the node's name in its affinity.
Source: the Kubernetes document "DaemonSet", pkg/controller/daemon.
"""

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from podling.controlplane.controllers import pod_state
from podling.controlplane.controllers.apps import rollout
from podling.controlplane.controllers.apps.history import POD_HASH_LABEL
from podling.controlplane.controllers.nodes import taints
from podling.controlplane.controllers.pod_control import pod_from_template
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.kube.objects.node_selection import (
    NO_EXECUTE,
    NO_SCHEDULE,
    node_selection,
    taints_of,
    tolerates,
    tolerations,
)

BURST = 250
"""The most pods that are created or deleted in one go."""
FAILED, SUCCEEDED = "FailedDaemonPod", "SucceededDaemonPod"
NODE_NAME = "metadata.name"

_TOLERATED = (
    (taints.NOT_READY, NO_EXECUTE),
    (taints.UNREACHABLE, NO_EXECUTE),
    (taints.DISK_PRESSURE, NO_SCHEDULE),
    (taints.MEMORY_PRESSURE, NO_SCHEDULE),
    (taints.PID_PRESSURE, NO_SCHEDULE),
    (taints.UNSCHEDULABLE, NO_SCHEDULE),
)


@dataclass(slots=True)
class DaemonPlan:
    """What brings the pods nearer to one on each node that should have one."""

    create: list[str] = field(default_factory=list)
    """Names of nodes."""
    delete: list[Object] = field(default_factory=list)
    ended: list[Object] = field(default_factory=list)
    """Of those in `delete`: pods that ended by themselves, which Events report."""


@dataclass(frozen=True, slots=True)
class Wanted:
    """What a DaemonSet makes of one node."""

    run: bool
    """A pod belongs there."""
    stay: bool
    """A pod that is there may go on."""


def wanted(daemon_set: Object, node: Object) -> Wanted:
    spec, name = daemon_set["spec"]["template"]["spec"], meta.name(node)
    fits = spec.get("nodeName", name) in ("", name)
    if not fits or not node_selection(spec).matches(name, meta.labels(node)):
        return Wanted(run=False, stay=False)
    tainted = taints_of(node, NO_SCHEDULE, NO_EXECUTE)
    accepted = tolerations({"tolerations": _tolerations(spec)}) if tainted else ()
    refused = [taint for taint in tainted if not tolerates(accepted, taint)]
    return Wanted(run=not refused, stay=all(one["effect"] != NO_EXECUTE for one in refused))


def by_node(pods: Iterable[Object]) -> dict[str, list[Object]]:
    """The pods of a DaemonSet by the node that each was made for, the oldest first.

    One that has ended and is deleted takes no place, however long a finalizer keeps it.
    """
    found: dict[str, list[Object]] = {}
    for pod in sorted(pods, key=pod_state.age_rank):
        if not (pod_state.is_finished(pod) and meta.is_deleting(pod)):
            found.setdefault(target(pod), []).append(pod)
    return found


def target(pod: Object) -> str:
    """The node of a pod, or the one that it was made for."""
    if name := pod_state.node_name(pod):
        return name
    affinity = (pod["spec"].get("affinity") or {}).get("nodeAffinity") or {}
    required = affinity.get("requiredDuringSchedulingIgnoredDuringExecution") or {}
    for term in required.get("nodeSelectorTerms") or ():
        for one in term.get("matchFields") or ():
            if one.get("key") == NODE_NAME and one.get("values"):
                return str(one["values"][0])
    return ""


def plan_pods(
    daemon_set: Object, nodes: Sequence[Object], pods: Mapping[str, Sequence[Object]]
) -> DaemonPlan:
    """One pod on each node that should have one, and none elsewhere."""
    plan = DaemonPlan()
    surging = _bounds(daemon_set, len(nodes))[0] > 0
    for node in nodes:
        here = [pod for pod in pods.get(meta.name(node), ()) if not meta.is_deleting(pod)]
        want = wanted(daemon_set, node)
        if not want.stay:
            plan.delete += here
            continue
        ended = [pod for pod in here if pod_state.is_finished(pod)]
        plan.ended += ended
        alive = [pod for pod in here if not pod_state.is_finished(pod)]
        # With a surge each template may have a pod here, but none two.
        oldest = {_hash(pod) if surging else None: pod for pod in reversed(alive)}
        plan.delete += ended + [pod for pod in alive if pod not in oldest.values()]
        if want.run and not (here if surging else pods.get(meta.name(node))):
            plan.create.append(meta.name(node))
    known = {meta.name(node) for node in nodes}
    plan.delete += [
        pod
        for name, some in pods.items()
        for pod in some
        if name not in known and not pod_state.node_name(pod) and not meta.is_deleting(pod)
    ]
    return _limited(plan)


def plan_update(
    daemon_set: Object,
    nodes: Sequence[Object],
    pods: Mapping[str, Sequence[Object]],
    current: str,
    now: float,
) -> DaemonPlan:
    """The next step towards pods of the template whose hash is `current`.

    Without a surge old pods are deleted, as many as may be unavailable; `plan_pods` replaces them.
    With one, new pods are created beside old ones, which go when the new ones are available.
    """
    plan = DaemonPlan()
    strategy = daemon_set["spec"].get("updateStrategy") or {}
    if strategy.get("type", "RollingUpdate") != "RollingUpdate":
        return plan
    homes = [meta.name(node) for node in nodes if wanted(daemon_set, node).run]
    surge, unavailable = _bounds(daemon_set, len(homes))
    wait = daemon_set["spec"].get("minReadySeconds") or 0
    replaceable: list[Object] = []
    used = 0
    for name in homes:
        alive = [pod for pod in pods.get(name, ()) if pod_state.is_active(pod)]
        new = next((pod for pod in alive if _hash(pod) == current), None)
        old = next((pod for pod in alive if _hash(pod) != current), None)
        new_ready = new is not None and pod_state.available_in(new, wait, now) == 0
        old_ready = old is not None and pod_state.available_in(old, wait, now) == 0
        if surge and old is not None and new is not None:
            if new_ready or not old_ready:
                plan.delete.append(old)
            else:
                used += 1
        elif old is not None and new is None:
            if old_ready:
                replaceable.append(old)
            elif surge:
                plan.create.append(name)
            else:
                used += 1
                plan.delete.append(old)
        elif not surge and not new_ready:
            used += 1
    rest = replaceable[: max(0, (surge or unavailable) - used)]
    if surge:
        plan.create += map(target, rest)
    else:
        plan.delete += rest
    return _limited(plan)


def plan_status(
    daemon_set: Object,
    nodes: Sequence[Object],
    pods: Mapping[str, Sequence[Object]],
    current: str,
    now: float,
) -> Object:
    """The status for these `pods`; `current` is the hash of the template."""
    old, wait = daemon_set.get("status") or {}, daemon_set["spec"].get("minReadySeconds") or 0
    counts = dict.fromkeys(
        ("currentNumberScheduled", "numberMisscheduled", "desiredNumberScheduled", "numberReady"), 0
    )
    updated = available = 0
    for node in nodes:
        here, run = pods.get(meta.name(node)), wanted(daemon_set, node).run
        counts["desiredNumberScheduled"] += run
        if here and not run:
            counts["numberMisscheduled"] += 1
        elif here:
            counts["currentNumberScheduled"] += 1
            counts["numberReady"] += pod_state.is_ready(here[0])
            available += pod_state.available_in(here[0], wait, now) == 0
            updated += _hash(here[0]) == current
    status: Object = {
        **counts,
        "observedGeneration": meta.generation(daemon_set),
        "updatedNumberScheduled": updated,
        "numberAvailable": available,
        "numberUnavailable": counts["desiredNumberScheduled"] - available,
        "collisionCount": old.get("collisionCount"),
        "conditions": old.get("conditions"),
    }
    return {key: value for key, value in status.items() if value or key in counts}


def new_pod(daemon_set: Object, node: str, current: str, name: str) -> Object:
    """The pod for one node."""
    pod = pod_from_template(daemon_set, daemon_set["spec"]["template"], name)
    spec = pod["spec"]
    affinity = spec.get("affinity") or {}
    node_affinity = affinity.get("nodeAffinity") or {}
    required = node_affinity.get("requiredDuringSchedulingIgnoredDuringExecution") or {}
    here = {"matchFields": [{"key": NODE_NAME, "operator": "In", "values": [node]}]}
    alternatives: list[Object] = required.get("nodeSelectorTerms") or [{}]
    terms = [{**term, **here} for term in alternatives]
    node_affinity = {
        **node_affinity,
        "requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms},
    }
    pod["spec"] = {
        **spec,
        "affinity": {**affinity, "nodeAffinity": node_affinity},
        "tolerations": _tolerations(spec),
    }
    labels = {**(pod["metadata"].get("labels") or {}), POD_HASH_LABEL: current}
    return {**pod, "metadata": {**pod["metadata"], "labels": labels}}


def _tolerations(spec: Object) -> list[Object]:
    """A daemon belongs on nodes that are in trouble, too."""
    added = [*_TOLERATED]
    if spec.get("hostNetwork"):
        added.append((taints.NETWORK_UNAVAILABLE, NO_SCHEDULE))
    own = [
        one
        for one in spec.get("tolerations") or ()
        if (one.get("key"), one.get("effect")) not in added
    ]
    return own + [{"key": key, "operator": "Exists", "effect": effect} for key, effect in added]


def _bounds(daemon_set: Object, homes: int) -> tuple[int, int]:
    """How many pods more than one a node, and how many nodes without one, an update may have."""
    strategy = daemon_set["spec"].get("updateStrategy") or {}
    rolling = strategy.get("rollingUpdate") or {}
    surge = rollout.scaled(rolling.get("maxSurge", 0), homes, math.ceil)
    unavailable = rollout.scaled(rolling.get("maxUnavailable", 1), homes, math.ceil)
    return surge, unavailable if unavailable or surge else 1


def _hash(pod: Object) -> str:
    return meta.labels(pod).get(POD_HASH_LABEL, "")


def _limited(plan: DaemonPlan) -> DaemonPlan:
    return DaemonPlan(plan.create[:BURST], plan.delete[:BURST], plan.ended)
