"""Decides which pods a DaemonSet creates and deletes on which nodes. Pure.

The scheduler binds a daemon pod to its node, whose name it finds in the pod's node affinity.

Source: the Kubernetes document "DaemonSet", pkg/controller/daemon.
"""

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from podling.controlplane.controllers.apps import rollout
from podling.controlplane.controllers.apps.history import POD_HASH_LABEL
from podling.controlplane.controllers.nodes import taints
from podling.controlplane.controllers.pod_control import pod_from_template
from podling.kube.objects import meta, pod_state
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
"""Most pods created or deleted in one sync."""
FAILED, SUCCEEDED = "FailedDaemonPod", "SucceededDaemonPod"
NODE_NAME = "metadata.name"
TEMPLATE_GENERATION = "deprecated.daemonset.template.generation"
GENERATION_LABEL = "pod-template-generation"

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
    """The pods that a DaemonSet should create and delete in one sync."""

    create: list[str] = field(default_factory=list)
    """The names of the nodes to create a pod on."""
    delete: list[Object] = field(default_factory=list)
    ended: list[Object] = field(default_factory=list)
    """The pods in `delete` that finished on their own. Each is reported in an Event."""


@dataclass(frozen=True, slots=True)
class Wanted:
    """Whether a DaemonSet should start a pod on one node, and whether an existing pod may stay."""

    run: bool
    """Whether the node should run a daemon pod."""
    stay: bool
    """Whether a daemon pod that is already on the node may keep running."""


class _Place(NamedTuple):
    """A node during a rolling update, with its pods of an old and of the current template."""

    node: str
    is_home: bool
    old: Object | None
    new: Object | None


Available = Callable[[Object | None], bool]


def wanted(daemon_set: Object, node: Object) -> Wanted:
    spec, name = daemon_set["spec"]["template"]["spec"], meta.name(node)
    fits = spec.get("nodeName", name) in ("", name)
    if not fits or not node_selection(spec).matches(name, meta.labels(node)):
        return Wanted(run=False, stay=False)
    tainted = taints_of(node, NO_SCHEDULE, NO_EXECUTE)
    accepted = tolerations({"tolerations": _tolerations(spec)}) if tainted else ()
    refused = [taint for taint in tainted if not tolerates(accepted, taint)]
    return Wanted(run=not refused, stay=all(one["effect"] != NO_EXECUTE for one in refused))


def is_concerned(daemon_set: Object, node: Object, has_pod: bool) -> bool:
    """Whether a changed node needs a pod, must lose one, or may end one's being misscheduled."""
    want = wanted(daemon_set, node)
    if not has_pod:
        return want.run
    return not want.stay or bool((daemon_set.get("status") or {}).get("numberMisscheduled"))


def by_node(pods: Iterable[Object]) -> dict[str, list[Object]]:
    """Group a DaemonSet's pods by their target node: bound ones first, and then the oldest.

    A finished pod that is being deleted is left out, however long a finalizer keeps it. So is an
    adopted pod that has no target.
    """
    found: dict[str, list[Object]] = {}
    for pod in sorted(
        pods, key=lambda pod: (not pod_state.node_name(pod), pod_state.age_rank(pod))
    ):
        if target(pod) and not (pod_state.is_finished(pod) and meta.is_deleting(pod)):
            found.setdefault(target(pod), []).append(pod)
    return found


def target(pod: Object) -> str:
    """Return the node that a daemon pod is bound to, or else the one that its affinity names."""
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
    daemon_set: Object, nodes: Sequence[Object], pods: Mapping[str, Sequence[Object]], current: str
) -> DaemonPlan:
    """Plan the creates and deletes that leave one pod on each eligible node, and none elsewhere."""
    plan = DaemonPlan()
    surging = _rolls(daemon_set) and _bounds(daemon_set, len(nodes))[0] > 0
    for node in nodes:
        here = [pod for pod in pods.get(meta.name(node), ()) if not meta.is_deleting(pod)]
        want = wanted(daemon_set, node)
        if not want.stay:
            plan.delete += here
            continue
        ended = [pod for pod in here if pod_state.is_finished(pod)]
        plan.ended += ended
        alive = [pod for pod in here if not pod_state.is_finished(pod)]
        # With surge, a node may have one new pod, and one old pod for as long as that is ready.
        kept = {surging and _hash(pod) == current: pod for pod in reversed(alive)}
        if len(kept) > 1 and not pod_state.is_ready(kept[False]):
            del kept[False]
        plan.delete += ended + [pod for pod in alive if pod not in kept.values()]
        if want.run and not (alive if surging else pods.get(meta.name(node))):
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
    """Plan the next step of a rolling update to the template whose hash is `current`.

    Without a surge, old pods are deleted, up to `maxUnavailable`, and `plan_pods` replaces them.
    With a surge, new pods are created beside old ones, which are deleted once the new ones are
    available.
    """
    if not _rolls(daemon_set):
        return DaemonPlan()
    homes = {meta.name(node) for node in nodes if wanted(daemon_set, node).run}
    surge, unavailable = _bounds(daemon_set, len(homes))
    wait = daemon_set["spec"].get("minReadySeconds") or 0

    def available(pod: Object | None) -> bool:
        return pod is not None and pod_state.available_in(pod, wait, now) == 0

    places = []
    for name in sorted({*homes, *pods}):
        here = [pod for pod in pods.get(name, ()) if not meta.is_deleting(pod)]
        if name not in homes and any(map(_is_from_earlier_release, here)):
            continue  # That release left such pods alone, and an upgrade must not delete them.
        old = [pod for pod in here if not _is_updated(daemon_set, pod, current)]
        new = [pod for pod in here if _is_updated(daemon_set, pod, current)]
        places.append(_Place(name, name in homes, next(iter(old), None), next(iter(new), None)))
    if surge:
        return _limited(_surge(places, surge, available))
    return _limited(_replace(places, unavailable, available))


def _replace(places: Sequence[_Place], most: int, available: Available) -> DaemonPlan:
    """Delete the old pods that are unavailable anyway, and others until `most` are."""
    old = [place.old for place in places if place.old and not place.new]
    room = most - sum(not available(place.new or place.old) for place in places)
    broken = [pod for pod in old if not available(pod)]
    return DaemonPlan(delete=broken + list(filter(available, old))[: max(0, room)])


def _surge(places: Sequence[_Place], room: int, available: Available) -> DaemonPlan:
    """Start new pods beside unavailable old ones, and beside at most `room` available ones."""
    plan = DaemonPlan()
    waiting: list[str] = []
    leaving: list[Object] = []
    for node, is_home, old, new in places:
        if old is None:
            continue
        if available(new):
            plan.delete.append(old)
        elif new is not None:
            room -= 1
        elif is_home:
            (waiting if available(old) else plan.create).append(node)
        else:
            (leaving if available(old) else plan.delete).append(old)
    # A pod that gets no successor on its node stays until enough others are available.
    spare = sum(available(place.old or place.new) - place.is_home for place in places)
    plan.delete += leaving[: max(0, spare)]
    plan.create += waiting[: max(0, room)]
    return plan


def plan_status(
    daemon_set: Object,
    nodes: Sequence[Object],
    pods: Mapping[str, Sequence[Object]],
    current: str,
    now: float,
) -> Object:
    """Return the DaemonSet's status for these `pods`. `current` is the hash of its template."""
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
            updated += _is_updated(daemon_set, here[0], current)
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
    """Return the daemon pod to create for one node."""
    pod = pod_from_template(daemon_set, daemon_set["spec"]["template"], name)
    spec = pod["spec"]
    affinity = spec.get("affinity") or {}
    here = {"matchFields": [{"key": NODE_NAME, "operator": "In", "values": [node]}]}
    node_affinity = {
        **(affinity.get("nodeAffinity") or {}),
        "requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [here]},
    }
    pod["spec"] = {
        **spec,
        "affinity": {**affinity, "nodeAffinity": node_affinity},
        "tolerations": _tolerations(spec),
    }
    labels = {**(pod["metadata"].get("labels") or {}), POD_HASH_LABEL: current}
    if generation := meta.annotations(daemon_set).get(TEMPLATE_GENERATION):
        labels[GENERATION_LABEL] = generation
    return {**pod, "metadata": {**pod["metadata"], "labels": labels}}


def _tolerations(spec: Object) -> list[Object]:
    """Return the pod's tolerations plus those that let a daemon run on unhealthy nodes."""
    added = [*_TOLERATED]
    if spec.get("hostNetwork"):
        added.append((taints.NETWORK_UNAVAILABLE, NO_SCHEDULE))
    lasting = [{"key": key, "operator": "Exists", "effect": effect} for key, effect in added]
    own = []
    for one in spec.get("tolerations") or ():
        unlimited = {key: value for key, value in one.items() if key != "tolerationSeconds"}
        own.append(unlimited if unlimited in lasting else one)
    return own + [one for one in lasting if one not in own]


def _rolls(daemon_set: Object) -> bool:
    return (daemon_set["spec"].get("updateStrategy") or {}).get("type") != "OnDelete"


def _bounds(daemon_set: Object, homes: int) -> tuple[int, int]:
    """Return (maxSurge, maxUnavailable) as numbers of pods, for `homes` eligible nodes."""
    strategy = daemon_set["spec"].get("updateStrategy") or {}
    rolling = strategy.get("rollingUpdate") or {}
    surge = rollout.scaled(rolling.get("maxSurge", 0), homes, math.ceil)
    unavailable = rollout.scaled(rolling.get("maxUnavailable", 1), homes, math.ceil)
    return surge, unavailable if unavailable or surge else 1


def _is_updated(daemon_set: Object, pod: Object, current: str) -> bool:
    """Either label suffices, even on a pod that was adopted from an earlier DaemonSet."""
    generation = meta.annotations(daemon_set).get(TEMPLATE_GENERATION, "")
    return _hash(pod) == current or meta.labels(pod).get(GENERATION_LABEL) == generation


def _is_from_earlier_release(pod: Object) -> bool:
    return bool(_hash(pod)) and GENERATION_LABEL not in meta.labels(pod)


def _hash(pod: Object) -> str:
    return meta.labels(pod).get(POD_HASH_LABEL, "")


def _limited(plan: DaemonPlan) -> DaemonPlan:
    return DaemonPlan(plan.create[:BURST], plan.delete[:BURST], plan.ended)
