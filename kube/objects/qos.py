"""Computes a pod's quality of service class from its pod-level or container resources."""

from podling.kube.objects import quantity
from podling.kube.objects.meta import Object

_RESOURCES = ("cpu", "memory")


def qos_class(spec: Object) -> str:
    """Return Guaranteed, Burstable or BestEffort (see the page "Pod Quality of Service
    Classes").
    """
    containers = [*(spec.get("containers") or ()), *(spec.get("initContainers") or ())]
    amounts = [container.get("resources") or {} for container in containers]
    if (own := spec.get("resources")) and (own.get("requests") or own.get("limits")):
        amounts = [own]
    if not any(_positive(one.get(field)) for one in amounts for field in ("requests", "limits")):
        return "BestEffort"
    return "Guaranteed" if all(map(_is_guaranteed, amounts)) else "Burstable"


def _positive(amounts: Object | None) -> bool:
    return any(_amount(amounts, resource) > 0 for resource in _RESOURCES)


def _is_guaranteed(resources: Object) -> bool:
    return all(
        _amount(resources.get("limits"), resource) > 0
        and _amount(resources.get("limits"), resource)
        == _amount(resources.get("requests") or resources.get("limits"), resource)
        for resource in _RESOURCES
    )


def _amount(amounts: Object | None, resource: str) -> int:
    """Return the amount of a resource in billionths; 0 if it is missing or invalid."""
    try:
        return quantity.parse((amounts or {}).get(resource, 0)).nanos
    except ValueError:
        return 0  # reported by validation
