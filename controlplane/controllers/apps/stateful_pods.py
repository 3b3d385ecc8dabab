"""Decides which pods a StatefulSet creates, deletes and updates, and in what order. Pure.

Pods have stable ordinals: `db-0`, `db-1`, `db-2`. Unless the policy is Parallel, one step is taken
at a time, scaling up from the lowest ordinal and down from the highest, and a pod that is not
available blocks all later steps.

Source: the Kubernetes document "StatefulSets", pkg/controller/statefulset.
"""

import math
import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

from podling.controlplane.controllers import pod_state
from podling.controlplane.controllers.apps import rollout
from podling.controlplane.controllers.apps.history import POD_HASH_LABEL, Revisions
from podling.controlplane.controllers.pod_control import pod_from_template
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

NAME_LABEL = "statefulset.kubernetes.io/pod-name"
INDEX_LABEL = "apps.kubernetes.io/pod-index"
PARALLEL = "Parallel"


@dataclass(slots=True)
class StatefulPlan:
    """The pods that a StatefulSet should create and delete in one sync."""

    create: list[Object] = field(default_factory=list)
    delete: list[Object] = field(default_factory=list)


#: Whether a pod is ready, and has been for long enough.
Available = Callable[[Object], bool]


@dataclass(frozen=True, slots=True)
class Templates:
    """A StatefulSet's current revision, and the revision that it is updating to."""

    current: Object
    update: Object


def templates(stateful_set: Object, revisions: Revisions) -> Templates:
    """Return the current and update revisions. The status names the current one until a rollout
    ends.
    """
    name = (stateful_set.get("status") or {}).get("currentRevision", "")
    return Templates(revisions.named(name) or revisions.current, revisions.current)


def ordinals(stateful_set: Object) -> range:
    spec = stateful_set["spec"]
    start = (spec.get("ordinals") or {}).get("start") or 0
    return range(start, start + spec.get("replicas", 1))


def ordinal(stateful_set: Object, pod: Object) -> int | None:
    """Return the pod's ordinal, or None if its name does not match the set's pattern."""
    found = re.fullmatch(re.escape(meta.name(stateful_set)) + r"-(\d+)", meta.name(pod))
    return None if found is None else int(found[1])


def plan_pods(
    stateful_set: Object, found: Templates, pods: Iterable[Object], now: float
) -> StatefulPlan:
    """Plan the next step for the set's `pods`. Pods without a valid ordinal are left alone."""
    plan = StatefulPlan()
    by_ordinal = {number: pod for pod in pods if (number := ordinal(stateful_set, pod)) is not None}
    parallel = stateful_set["spec"].get("podManagementPolicy") == PARALLEL
    wait = stateful_set["spec"].get("minReadySeconds") or 0

    def available(pod: Object) -> bool:
        return pod_state.is_active(pod) and pod_state.available_in(pod, wait, now) == 0

    settled = _fill(plan, stateful_set, found, by_ordinal, available, parallel) and _scale_down(
        plan, ordinals(stateful_set), by_ordinal, available, parallel
    )
    strategy = stateful_set["spec"].get("updateStrategy") or {}
    if settled and strategy.get("type", rollout.ROLLING_UPDATE) == rollout.ROLLING_UPDATE:
        _roll(plan, stateful_set, found, by_ordinal, available)
    return plan


def _fill(
    plan: StatefulPlan,
    stateful_set: Object,
    found: Templates,
    pods: dict[int, Object],
    available: Available,
    parallel: bool,
) -> bool:
    """Plan a pod for each missing ordinal, replacing finished ones; return whether to go on."""
    for number in ordinals(stateful_set):
        pod = pods.get(number)
        if pod is None:
            plan.create.append(new_pod(stateful_set, found, number))
        elif pod_state.is_finished(pod) and not meta.is_deleting(pod):
            plan.delete.append(pod)
        elif available(pod):
            continue
        if not parallel:
            return False
    return not (plan.create or plan.delete)


def _scale_down(
    plan: StatefulPlan,
    wanted: range,
    pods: dict[int, Object],
    available: Available,
    parallel: bool,
) -> bool:
    """Plan deleting the pods beyond the set's size, highest first; return whether to go on."""
    surplus = [pods[number] for number in sorted(pods, reverse=True) if number not in wanted]
    broken = next((pod for pod in reversed(surplus) if not available(pod)), None)
    for pod in surplus:
        if not meta.is_deleting(pod):
            if not parallel and pod is not broken and not available(pod):
                return False
            plan.delete.append(pod)
        if not parallel:
            return False
    return True


def _roll(
    plan: StatefulPlan,
    stateful_set: Object,
    found: Templates,
    pods: dict[int, Object],
    available: Available,
) -> None:
    """Plan deleting pods of old revisions, from the highest ordinal down to the partition."""
    wanted = ordinals(stateful_set)
    rolling = (stateful_set["spec"].get("updateStrategy") or {}).get("rollingUpdate") or {}
    most = max(1, rollout.scaled(rolling.get("maxUnavailable", 1), len(wanted), math.floor))
    budget = most - sum(not available(pods[number]) for number in wanted)
    partition = rolling.get("partition") or 0
    for number in reversed(wanted[partition:]):
        pod = pods[number]
        if revision(pod) == meta.name(found.update) or meta.is_deleting(pod):
            continue
        if available(pod):
            if budget <= 0:
                continue
            budget -= 1
        plan.delete.append(pod)


def new_pod(stateful_set: Object, found: Templates, number: int) -> Object:
    """Return the pod to create for an ordinal, built from the revision that the ordinal should
    have.
    """
    spec, wanted = stateful_set["spec"], ordinals(stateful_set)
    strategy = spec.get("updateStrategy") or {}
    rolling_update = strategy.get("rollingUpdate")
    if rolling_update is None:
        kept = (stateful_set.get("status") or {}).get("currentReplicas") or 0
    else:
        kept = rolling_update.get("partition") or 0
    rolling = strategy.get("type", rollout.ROLLING_UPDATE) == rollout.ROLLING_UPDATE
    of = found.current if rolling and number < wanted.start + kept else found.update
    name = f"{meta.name(stateful_set)}-{number}"
    pod = pod_from_template(stateful_set, of["data"]["spec"]["template"], name)
    labels = {
        **(pod["metadata"].get("labels") or {}),
        POD_HASH_LABEL: meta.name(of),
        **_identity(name, number),
    }
    claims = {
        meta.name(template): {
            "name": meta.name(template),
            "persistentVolumeClaim": {"claimName": claim_name(template, name)},
        }
        for template in spec.get("volumeClaimTemplates") or ()
    }
    volumes = [one for one in pod["spec"].get("volumes") or () if one["name"] not in claims] + list(
        claims.values()
    )
    return {
        **pod,
        "metadata": {**pod["metadata"], "labels": labels},
        "spec": {
            **pod["spec"],
            "hostname": name,
            "subdomain": spec.get("serviceName") or "",
            **({"volumes": volumes} if volumes else {}),
        },
    }


def missing_labels(stateful_set: Object, pod: Object) -> Object:
    """Return the identity labels that a pod lacks, because it was adopted or they were removed."""
    number = ordinal(stateful_set, pod)
    assert number is not None
    identity = _identity(meta.name(pod), number)
    return {key: value for key, value in identity.items() if meta.labels(pod).get(key) != value}


def _identity(name: str, number: int) -> dict[str, str]:
    return {NAME_LABEL: name, INDEX_LABEL: str(number)}


def revision(pod: Object) -> str:
    """Return the name of a pod's ControllerRevision."""
    return meta.labels(pod).get(POD_HASH_LABEL, "")


def claim_name(template: Object, pod: str) -> str:
    return f"{meta.name(template)}-{pod}"


def plan_status(
    stateful_set: Object, found: Templates, pods: Sequence[Object], now: float
) -> Object:
    """Return the StatefulSet's status for these `pods`."""
    old, spec = stateful_set.get("status") or {}, stateful_set["spec"]
    wait, replicas = spec.get("minReadySeconds") or 0, spec.get("replicas", 1)
    mine = [pod for pod in pods if ordinal(stateful_set, pod) is not None]
    living = [pod for pod in mine if not meta.is_deleting(pod)]
    current, update = meta.name(found.current), meta.name(found.update)
    ready = sum(map(pod_state.is_ready, mine))
    updated = sum(revision(pod) == update for pod in living)
    if updated == ready == len(mine) == replicas:
        current = update
    status: Object = {
        "replicas": len(mine),
        "readyReplicas": ready,
        "availableReplicas": sum(pod_state.available_in(pod, wait, now) == 0 for pod in mine),
        "currentReplicas": sum(revision(pod) == current for pod in living),
        "updatedReplicas": updated,
        "currentRevision": current,
        "updateRevision": update,
        "observedGeneration": meta.generation(stateful_set),
        "collisionCount": old.get("collisionCount") or 0,
        "conditions": old.get("conditions"),
    }
    always = ("replicas", "availableReplicas", "collisionCount")
    return {key: value for key, value in status.items() if value or key in always}
