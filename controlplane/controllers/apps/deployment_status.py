"""Computes a Deployment's status: replica counts, availability and rollout progress. Pure.

The condition `Progressing` is what `kubectl rollout status` waits for:

    a ReplicaSet was created or found         True   NewReplicaSetCreated, FoundNewReplicaSet
    the counts move                           True   ReplicaSetUpdated
    all pods are of the template, available   True   NewReplicaSetAvailable
    nothing moved for the deadline            False  ProgressDeadlineExceeded

Source: pkg/controller/deployment (sync.go, progress.go), the texts included.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from podling.controlplane.controllers.apps import rollout
from podling.kube.objects import conditions, meta, timestamps
from podling.kube.objects.meta import Object

AVAILABLE, PROGRESSING, REPLICA_FAILURE = "Available", "Progressing", "ReplicaFailure"

MINIMUM_AVAILABLE = "MinimumReplicasAvailable"
MINIMUM_UNAVAILABLE = "MinimumReplicasUnavailable"
CREATED, FOUND = "NewReplicaSetCreated", "FoundNewReplicaSet"
UPDATED, COMPLETE = "ReplicaSetUpdated", "NewReplicaSetAvailable"
NOT_CREATED = "ReplicaSetCreateError"
TIMED_OUT = "ProgressDeadlineExceeded"
PAUSED, RESUMED = "DeploymentPaused", "DeploymentResumed"
NO_DEADLINE = 2**31 - 1
"""The `progressDeadlineSeconds` that turns the condition Progressing off."""


@dataclass(frozen=True, slots=True)
class Progress:
    """A `Progressing` condition caused by the current sync itself."""

    reason: str
    message: str
    status: str = "True"


def plan_status(
    deployment: Object,
    new: Object | None,
    old: Sequence[Object],
    now: float,
    progress: Progress | None = None,
    rolling_out: bool = True,
) -> Object:
    """Return the Deployment's status, given its new and old ReplicaSets.

    Progress and failures are judged only while `rolling_out`; see `DeploymentPlan`.
    """
    everything = [*([new] if new else []), *old]
    before = deployment.get("status") or {}
    counts = _counts(deployment, new, everything)
    listed = list(before.get("conditions") or [])
    if progress is not None:
        listed = set_condition(
            listed, PROGRESSING, progress.status, progress.reason, progress.message, now
        )
    listed = _available(deployment, counts, listed, now)
    if rolling_out:
        listed = _failures(everything, _progressing(deployment, new, counts, listed, now))
    taken = before.get("collisionCount")
    # Omit zeros as Go does, except for fields that are pointers in Go.
    status = {key: value for key, value in counts.items() if value or key == "terminatingReplicas"}
    if taken is not None:
        status["collisionCount"] = taken
    status["conditions"] = listed
    return status


def deadline_of(deployment: Object) -> int | None:
    seconds: int | None = deployment["spec"].get("progressDeadlineSeconds")
    return None if seconds == NO_DEADLINE else seconds


def seconds_to_deadline(deployment: Object, status: Object, now: float) -> float | None:
    """Return the seconds until the rollout's progress deadline, or None if no deadline applies."""
    deadline = deadline_of(deployment)
    condition = conditions.find(status.get("conditions"), PROGRESSING)
    if deadline is None or condition is None or is_complete(deployment, status):
        return None
    if condition.get("reason") in (TIMED_OUT, COMPLETE, PAUSED):
        return None
    return max(0.0, _last_update(condition) + float(deadline) - now) + 0.01


def is_complete(deployment: Object, status: Object) -> bool:
    """Whether the rollout is complete: all desired pods are updated and available, and no others
    exist.
    """
    wanted = deployment["spec"].get("replicas", 1)
    return all(
        status.get(field, 0) == wanted
        for field in ("updatedReplicas", "replicas", "availableReplicas")
    ) and status.get("observedGeneration", 0) >= meta.generation(deployment)


def set_condition(
    listed: Sequence[Object], type_: str, status: str, reason: str, message: str, now: float
) -> list[Object]:
    """Set a condition unless it has this status and reason already; its old message then stays."""
    known = conditions.find(listed, type_)
    if known is not None and (known.get("status"), known.get("reason")) == (status, reason):
        return list(listed)
    return _renew(listed, type_, status, reason, message, now)


def _counts(deployment: Object, new: Object | None, everything: Sequence[Object]) -> Object:
    available = sum(map(rollout.available, everything))
    counted = [one.get("status") or {} for one in everything]
    return {
        "observedGeneration": meta.generation(deployment),
        "replicas": sum(map(rollout.pods, everything)),
        "updatedReplicas": 0 if new is None else rollout.pods(new),
        "readyReplicas": sum(status.get("readyReplicas", 0) for status in counted),
        "availableReplicas": available,
        "unavailableReplicas": max(0, rollout.total(everything) - available),
        "terminatingReplicas": sum(status.get("terminatingReplicas", 0) for status in counted),
    }


def _available(
    deployment: Object, counts: Object, listed: list[Object], now: float
) -> list[Object]:
    if counts["availableReplicas"] >= rollout.limits(deployment).minimum:
        text = "Deployment has minimum availability."
        return set_condition(listed, AVAILABLE, "True", MINIMUM_AVAILABLE, text, now)
    text = "Deployment does not have minimum availability."
    return set_condition(listed, AVAILABLE, "False", MINIMUM_UNAVAILABLE, text, now)


def _progressing(
    deployment: Object, new: Object | None, counts: Object, listed: list[Object], now: float
) -> list[Object]:
    deadline = deadline_of(deployment)
    if deadline is None:
        return [condition for condition in listed if condition.get("type") != PROGRESSING]
    known = conditions.find(listed, PROGRESSING)
    settled = counts["replicas"] == counts["updatedReplicas"]
    if settled and known is not None and known.get("reason") == COMPLETE:
        return listed  # it was done before, and losing a pod does not undo it
    subject = f'Deployment "{meta.name(deployment)}"'
    if new is not None:
        subject = f'ReplicaSet "{meta.name(new)}"'
    if is_complete(deployment, counts):
        text = f"{subject} has successfully progressed."
        return set_condition(listed, PROGRESSING, "True", COMPLETE, text, now)
    if _moves(deployment, counts):
        text = f"{subject} is progressing."
        return _renew(listed, PROGRESSING, "True", UPDATED, text, now)  # restarts the deadline
    if _is_late(known, deadline, now):
        text = f"{subject} has timed out progressing."
        return set_condition(listed, PROGRESSING, "False", TIMED_OUT, text, now)
    return listed


def _renew(
    listed: Sequence[Object], type_: str, status: str, reason: str, message: str, now: float
) -> list[Object]:
    """Set a condition with a new `lastUpdateTime`, and move it to the end."""
    updated = {"lastUpdateTime": timestamps.format_time(now)}
    changed = conditions.set_condition(listed, type_, status, reason, message, now, extra=updated)
    return sorted(changed, key=lambda one: one.get("type") == type_)


def _moves(deployment: Object, counts: Object) -> bool:
    before = deployment.get("status") or {}
    old_before = before.get("replicas", 0) - before.get("updatedReplicas", 0)
    old_now = counts["replicas"] - counts["updatedReplicas"]
    return old_now < old_before or any(
        counts[field] > before.get(field, 0)
        for field in ("updatedReplicas", "readyReplicas", "availableReplicas")
    )


def _is_late(condition: Mapping[str, Any] | None, deadline: int, now: float) -> bool:
    if condition is None or condition.get("reason") in (COMPLETE, PAUSED):
        return False  # nothing has begun
    return condition.get("reason") == TIMED_OUT or _last_update(condition) + deadline < now


def _last_update(condition: Mapping[str, Any]) -> float:
    text = condition.get("lastUpdateTime")
    return timestamps.parse_time(text) if text else 0.0


def _failures(everything: Sequence[Object], listed: list[Object]) -> list[Object]:
    """Copy a ReplicaSet's ReplicaFailure condition to the Deployment, preferring the new
    ReplicaSet's.
    """
    kept = [condition for condition in listed if condition.get("type") != REPLICA_FAILURE]
    for one in everything:
        status = one.get("status") or {}
        failure = conditions.find(status.get("conditions"), REPLICA_FAILURE)
        if failure is not None:
            known = conditions.find(listed, REPLICA_FAILURE)
            if known is not None and known.get("reason") == failure.get("reason"):
                return listed
            since = failure.get("lastTransitionTime")
            return [*kept, {**failure, "lastUpdateTime": since}]
    return kept
