"""Resizing containers in place (KEP-1287). Pure.

    desired     the pod's spec in the API
       | the node has room; until then the condition PodResizePending
    allocated   the spec that the kubelet works with; `allocatedResources` in the status
       | the runtime has applied it; until then the condition PodResizeInProgress
    actual      what the runtime reports; `resources` in the status

Nothing is kept on disk: a kubelet that restarts reads the allocation from the pod's status.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from podling.kube.objects import quantity
from podling.kube.objects.meta import Object
from podling.kube.objects.pod_resources import LIMITS, REQUESTS
from podling.node.kubelet.planning import pod_spec, resources
from podling.node.kubelet.planning.admission import Rejection
from podling.node.kubelet.planning.runtime_status import Container, PodRuntime

PENDING, IN_PROGRESS = "PodResizePending", "PodResizeInProgress"

Allocation = Mapping[str, Object]
"""The `resources` of a pod's containers, by name."""


@dataclass(frozen=True, slots=True)
class ResizeState:
    """The kubelet's in-memory state of a pod's resize."""

    pending: Rejection | None = None
    """Why the desired resources are not allocated: `Deferred` or `Infeasible`."""
    error: str = ""
    """The error that kept the allocated resources from being applied."""
    restarted: frozenset[str] = frozenset()
    """IDs of containers that were stopped for their resizePolicy; they restart whatever their exit
    code.
    """


def desired(pod: Object) -> Allocation:
    return {spec["name"]: spec.get("resources") or {} for spec in pod_spec.all_containers(pod)}


def recorded(pod: Object) -> Allocation:
    """Return the allocated resources from the pod's status, or the desired ones where the status
    has none.
    """
    found = dict(desired(pod))
    for status in pod_spec.container_statuses(pod):
        if status["name"] in found and (shown := status.get("resources")):
            requests = status.get("allocatedResources")
            found[status["name"]] = shown | ({REQUESTS: requests} if requests else {})
    return found


def with_allocation(pod: Object, allocation: Allocation) -> Object:
    """A copy of the pod whose containers have these resources."""
    lists = {
        kind: [{**spec, "resources": allocation[spec["name"]]} for spec in specs]
        for kind in ("containers", "initContainers")
        if (specs := pod["spec"].get(kind))
    }
    return {**pod, "spec": pod["spec"] | lists}


def outdated(pod: Object, runtime: PodRuntime) -> Iterator[tuple[Object, Container]]:
    """Return the running containers, each with its spec, whose allocated resources are not applied
    yet.
    """
    for spec in pod_spec.all_containers(pod):
        current = runtime.newest(spec["name"])
        if current is None or not current.running or not spec.get("resources"):
            continue
        differs = current.resources not in (None, resources.of_container(pod, spec))
        if differs or needs_restart(pod, spec, current):
            yield spec, current


def needs_restart(pod: Object, spec: Object, current: Container) -> bool:
    """Whether a resource changed whose resizePolicy is RestartContainer."""
    if current.resources is None or not spec.get("resizePolicy"):
        return False
    old, new = current.resources, resources.of_container(pod, spec)
    changed = {
        "cpu": (old.cpu_shares, old.cpu_quota) != (new.cpu_shares, new.cpu_quota),
        "memory": (old.memory_limit, old.memory_request) != (new.memory_limit, new.memory_request),
    }
    return any(
        policy.get("restartPolicy") == "RestartContainer" and changed.get(policy["resourceName"])
        for policy in spec["resizePolicy"]
    )


def container_status(pod: Object, spec: Object, current: Container) -> Object:
    """Return a container status's `resources` and `allocatedResources`; `spec` has the
    allocation.
    """
    allocated = spec.get("resources") or {}
    fields = {"allocatedResources": allocated[REQUESTS]} if allocated.get(REQUESTS) else {}
    if not allocated or not current.running or current.resources is None:
        return fields | {"resources": allocated}
    has, wanted = current.resources, resources.of_container(pod, spec)
    shown = {kind: dict(allocated.get(kind) or {}) for kind in (REQUESTS, LIMITS)}
    # The kernel's units are coarser: where it has the allocation, that is shown as it was written.
    for kind, name, actual, expected, text in (
        (REQUESTS, "cpu", has.cpu_shares, wanted.cpu_shares, f"{-(-has.cpu_shares * 125 // 128)}m"),
        (LIMITS, "cpu", has.cpu_quota, wanted.cpu_quota, f"{has.cpu_quota // 100}m"),
        (LIMITS, "memory", has.memory_limit, wanted.memory_limit, f"{has.memory_limit / 1024}Ki"),
    ):
        if actual != expected and actual:
            shown[kind][name] = quantity.canonical(text)
        elif actual != expected:
            shown[kind].pop(name, None)
    return fields | {"resources": {key: part for key, part in (allocated | shown).items() if part}}
