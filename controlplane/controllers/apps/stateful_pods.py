"""Which pods a StatefulSet creates, deletes and updates, in which order; pure.

Pods have ordinals and keep them: `db-0`, `db-1`, `db-2`. Unless the policy is Parallel, one step is
taken at a time, up from the lowest ordinal and down from the highest, and a pod that is not
available stops everything after it.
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
    """The next step."""

    create: list[Object] = field(default_factory=list)
    delete: list[Object] = field(default_factory=list)


#: Whether a pod is ready, and has been for long enough.
Available = Callable[[Object], bool]


@dataclass(frozen=True, slots=True)
class Templates:
    """The revision that the set has, and the one that it is on its way to."""

    current: Object
    update: Object


def templates(stateful_set: Object, revisions: Revisions) -> Templates:
    """The current one is in the status until a rollout is complete."""
    name = (stateful_set.get("status") or {}).get("currentRevision", "")
    return Templates(revisions.named(name) or revisions.current, revisions.current)


def ordinals(stateful_set: Object) -> range:
    spec = stateful_set["spec"]
    start = (spec.get("ordinals") or {}).get("start") or 0
    return range(start, start + spec.get("replicas", 1))


def ordinal(stateful_set: Object, pod: Object) -> int | None:
    """None if its name is not one that the set gives."""
    found = re.fullmatch(re.escape(meta.name(stateful_set)) + r"-(\d+)", meta.name(pod))
    return None if found is None else int(found[1])


def plan_pods(
    stateful_set: Object, found: Templates, pods: Iterable[Object], now: float
) -> StatefulPlan:
    """`pods` are those of the set; ones with strange names are left alone."""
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
    """Have a pod for each ordinal; returns whether nothing is left to wait for."""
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
    """Delete pods beyond the set's size, the highest first; returns whether to go on."""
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
    """Delete pods of other templates, from the highest ordinal down to the partition."""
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
    """The pod of that ordinal, of the revision that it is to have."""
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
    """Those that a pod has to get, because it was adopted or they were removed."""
    number = ordinal(stateful_set, pod)
    assert number is not None
    identity = _identity(meta.name(pod), number)
    return {key: value for key, value in identity.items() if meta.labels(pod).get(key) != value}


def _identity(name: str, number: int) -> dict[str, str]:
    return {NAME_LABEL: name, INDEX_LABEL: str(number)}


def revision(pod: Object) -> str:
    """The name of the revision that a pod is of."""
    return meta.labels(pod).get(POD_HASH_LABEL, "")


def claim_name(template: Object, pod: str) -> str:
    return f"{meta.name(template)}-{pod}"


def plan_status(
    stateful_set: Object, found: Templates, pods: Sequence[Object], now: float
) -> Object:
    """The status for these `pods`."""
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
