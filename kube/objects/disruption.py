"""The status conditions of PodDisruptionBudgets and of disrupted pods."""

from podling.kube.objects import conditions, meta
from podling.kube.objects.meta import Object

TARGET = "DisruptionTarget"
"""The condition of a pod that the cluster is about to terminate, for example by eviction."""
ALLOWED = "DisruptionAllowed"
SYNC_FAILED = "SyncFailed"


def target(pod: Object, reason: str, message: str, now: float) -> Object:
    """Return the DisruptionTarget condition with which the control plane marks a pod."""
    known = [dict(found)] if (found := conditions.of(pod, TARGET)) else []
    observed = {"observedGeneration": meta.generation(pod)} if meta.generation(pod) else {}
    return conditions.set_condition(known, TARGET, "True", reason, message, now, observed)[0]


def allowed_condition(status: Object, generation: int, now: float) -> list[Object]:
    """Return a budget's conditions with DisruptionAllowed set according to its `status`."""
    allowed = status.get("disruptionsAllowed", 0) > 0
    reason = "SufficientPods" if allowed else "InsufficientPods"
    return with_allowed(status, generation, now, allowed=allowed, reason=reason)


def with_allowed(
    status: Object, generation: int, now: float, *, allowed: bool, reason: str, message: str = ""
) -> list[Object]:
    """Return the conditions of `status` with DisruptionAllowed set. As in Go, an empty message is
    kept.
    """
    listed = conditions.set_condition(
        status.get("conditions"), ALLOWED, "True" if allowed else "False", reason, message, now
    )
    added = {"observedGeneration": generation, "message": message}
    return [{**one, **added} if one["type"] == ALLOWED else one for one in listed]
