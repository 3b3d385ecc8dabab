"""Computes the effective resource requests and limits of a whole pod.

Source: the pages "Sidecar Containers", section "Resource sharing within containers", "Resource
Management for Pods and Containers", section "Pod-level resource specification", and "Resize CPU and
Memory Resources assigned to Containers".
"""

from collections.abc import Mapping
from typing import Any

from podling.kube.objects import conditions, resource_lists
from podling.kube.objects.meta import Object
from podling.kube.objects.resource_lists import ResourceList

REQUESTS, LIMITS = "requests", "limits"
HUGE_PAGES = "hugepages-"


def total(spec: Object, field: str) -> ResourceList:
    """Return the peak sum of the containers' `requests` or `limits`. Raises ValueError.

    Init containers run one after another, each beside the sidecars started before it. Then all
    regular containers run beside all sidecars.
    """
    sidecars: ResourceList = {}
    peak: ResourceList = {}
    for container in spec.get("initContainers") or ():
        needed = resource_lists.add(sidecars, _amounts(container, field))
        peak = resource_lists.largest(peak, needed)
        if is_sidecar(container):
            sidecars = needed
    running = sidecars
    for container in spec.get("containers") or ():
        running = resource_lists.add(running, _amounts(container, field))
    return resource_lists.largest(peak, running)


def of_pod(spec: Object, field: str) -> ResourceList:
    """Like `total`, but pod-level resources take precedence where set. Raises ValueError."""
    return {**total(spec, field), **pod_level(spec, field)}


def pod_level(spec: Object, field: str) -> ResourceList:
    """Return the pod-level `requests` or `limits`, which cover all containers together."""
    amounts = _amounts(spec, field)
    return {name: amount for name, amount in amounts.items() if is_pod_level(name)}


def charged(pod: Object, field: str) -> ResourceList:
    """Return the resources that the pod counts for against its quota and its node.

    This includes overhead, and resources that it still holds during a resize. Raises ValueError.
    """
    spec = pod["spec"]
    amounts = of_pod({**spec, **_resized(pod, field)}, field)
    overhead = resource_lists.parse(spec.get("overhead"))
    if field == LIMITS:
        overhead = {name: each for name, each in overhead.items() if amounts.get(name)}
    return resource_lists.add(amounts, overhead)


def is_sidecar(container: Mapping[str, Any]) -> bool:
    """Whether an init container is a sidecar, which keeps running."""
    return container.get("restartPolicy") == "Always"


def _resized(pod: Object, field: str) -> Object:
    """The pod's containers, each with the larger of its requests and its allocated resources."""
    status = pod.get("status") or {}
    statuses = {
        each["name"]: each
        for field_ in ("containerStatuses", "initContainerStatuses")
        for each in status.get(field_) or ()
        if each.get("resources") is not None
    }
    if not statuses:
        return {}
    pending = conditions.find(status.get("conditions"), "PodResizePending") or {}
    infeasible = pending.get("reason") == "Infeasible"

    def resized(container: Object) -> Object:
        found = statuses.get(container["name"])
        if found is None:
            return container
        amounts = _amounts(found, field)
        if field == REQUESTS:
            allocated = resource_lists.parse(found.get("allocatedResources"))
            amounts = resource_lists.largest(amounts, allocated)
        if not infeasible:
            amounts = resource_lists.largest(amounts, _amounts(container, field))
        return {**container, "resources": {field: resource_lists.dump(amounts)}}

    spec = pod["spec"]
    return {
        "containers": [resized(each) for each in spec.get("containers") or ()],
        "initContainers": [
            resized(each) if is_sidecar(each) else each for each in spec.get("initContainers") or ()
        ],
    }


def _amounts(owner: Mapping[str, Any], field: str) -> ResourceList:
    return resource_lists.parse((owner.get("resources") or {}).get(field))


def is_pod_level(resource: str) -> bool:
    """Whether a resource can be set at pod level: CPU, memory or huge pages."""
    return resource in ("cpu", "memory") or resource.startswith(HUGE_PAGES)
