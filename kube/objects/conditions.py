"""Finds and sets status conditions.

`lastTransitionTime` is when `status` last changed, not when the condition was last written. Setting
a condition to its current value changes nothing, so that a controller's no-op stays a no-op.

Source: the Kubernetes API conventions, "Typical status properties".
"""

from collections.abc import Iterable, Mapping
from typing import Any

from podling.kube.objects import timestamps
from podling.kube.objects.meta import Object

TRUE = "True"
FALSE = "False"
UNKNOWN = "Unknown"


def find(conditions: Iterable[Mapping[str, Any]] | None, type: str) -> Mapping[str, Any] | None:  # noqa: A002
    """The condition of that type; there is at most one."""
    for one in conditions or ():
        if one.get("type") == type:
            return one
    return None


def is_true(conditions: Iterable[Mapping[str, Any]] | None, type: str) -> bool:  # noqa: A002
    condition = find(conditions, type)
    return condition is not None and condition.get("status") == TRUE


def of(obj: Mapping[str, Any], type: str) -> Mapping[str, Any] | None:  # noqa: A002
    """The condition of that type in an object's status."""
    return find((obj.get("status") or {}).get("conditions"), type)


def status_of(obj: Mapping[str, Any], type: str) -> str:  # noqa: A002
    """Return the status of a condition: True, False or Unknown. A missing condition is Unknown."""
    condition = of(obj, type)
    return UNKNOWN if condition is None else str(condition.get("status"))


def set_condition(
    conditions: Iterable[Object] | None,
    type: str,  # noqa: A002
    status: str,
    reason: str = "",
    message: str = "",
    now: float = 0.0,
    extra: Mapping[str, Any] | None = None,
) -> list[Object]:
    """Return a new list of conditions with this one set, and the others in their places.

    `now` is Unix time. `extra` holds fields that some kinds add, such as `lastUpdateTime` or
    `observedGeneration`. An empty `reason` or `message` is left out.
    """
    result = list(conditions or ())
    place = next((i for i, one in enumerate(result) if one.get("type") == type), len(result))
    old = result[place] if place < len(result) else {}
    since = old.get("lastTransitionTime") if old.get("status") == status else None
    new: Object = {**old, **(extra or {}), "type": type, "status": status}
    new["lastTransitionTime"] = since or timestamps.format_time(now)
    for name, text in (("reason", reason), ("message", message)):
        if text:
            new[name] = text
        else:
            new.pop(name, None)
    result[place:] = [new, *result[place + 1 :]]
    return result
