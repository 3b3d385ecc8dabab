"""Converts a container's requests and limits into cgroup settings and OOM scores. Pure.

Source: "Resource Management for Pods and Containers"; the OOM scores are those of "Node-pressure
Eviction", section "Node out of memory behavior".
"""

from dataclasses import dataclass, field

from podling.kube.objects import pod_resources, quantity
from podling.kube.objects.meta import Object
from podling.kube.objects.pod_resources import LIMITS, REQUESTS
from podling.kube.objects.qos import qos_class
from podling.kube.objects.quantity import Quantity

CPU_PERIOD = 100_000
"""The CFS period in microseconds."""
GUARANTEED_OOM_SCORE, BEST_EFFORT_OOM_SCORE = -997, 1000


@dataclass(frozen=True, slots=True)
class LinuxResources:
    """The resource settings of a cgroup; a limit of 0 means unlimited."""

    cpu_shares: int
    cpu_quota: int
    """The CPU time allowed in each CPU_PERIOD, in microseconds."""
    memory_limit: int
    memory_request: int = field(default=0, compare=False)
    """The memory request, which is no cgroup setting; for a running container, its initial one."""


def amount(owner: Object, kind: str, resource: str) -> Quantity:
    """One of the `requests` or `limits` of a container or a pod's spec; 0 if it has none."""
    return quantity.parse(((owner.get("resources") or {}).get(kind) or {}).get(resource, "0"))


def of_container(pod: Object, spec: Object) -> LinuxResources:
    """Return a container's cgroup settings. Without its own limit, it gets the pod-level one."""
    cpu, memory = (
        amount(spec, LIMITS, name) or amount(pod["spec"], LIMITS, name)
        for name in ("cpu", "memory")
    )
    has_request = "cpu" in ((spec.get("resources") or {}).get(REQUESTS) or {})
    return LinuxResources(
        _shares(amount(spec, REQUESTS if has_request else LIMITS, "cpu")),
        _quota(cpu),
        memory.value(),
        amount(spec, REQUESTS, "memory").value(),
    )


def of_whole_pod(spec: Object, kind: str, resource: str) -> Quantity:
    """One of a pod's effective `requests` or `limits` with its overhead; 0 if it has none."""
    own = pod_resources.of_pod(spec, kind).get(resource)
    return own + _overhead(spec, resource) if own else quantity.parse("0")


def of_pod(pod: Object) -> LinuxResources:
    """Return a pod's cgroup settings: the CPU weight of all containers, and pod-level limits only.

    Both include the pod's overhead, but a BestEffort pod keeps the lowest weight.
    """
    spec = pod["spec"]
    request = pod_resources.of_pod(spec, REQUESTS).get("cpu") or quantity.parse("0")
    if spec.get("overhead") and qos_class(spec) != "BestEffort":
        request += _overhead(spec, "cpu")

    def limit(resource: str) -> Quantity:
        own = amount(spec, LIMITS, resource)
        return own + _overhead(spec, resource) if own else own

    return LinuxResources(_shares(request), _quota(limit("cpu")), limit("memory").value())


def oom_score_adj(pod: Object, spec: Object, node_memory: int) -> int:
    """Return a container's `oom_score_adj`; the kernel kills those with higher scores first."""
    qos = qos_class(pod["spec"])
    if qos == "Guaranteed" or pod["spec"].get("priorityClassName") == "system-node-critical":
        return GUARANTEED_OOM_SCORE
    if qos == "BestEffort":
        return BEST_EFFORT_OOM_SCORE
    request = amount(spec, REQUESTS, "memory").value()
    if pod_resources.is_sidecar(spec):  # It must not die before the containers that it serves.
        served = (amount(each, REQUESTS, "memory").value() for each in pod["spec"]["containers"])
        request = max(request, min(served))
    return min(max(3, 1000 - 1000 * request // max(1, node_memory)), 999)


def _overhead(spec: Object, resource: str) -> Quantity:
    return quantity.parse((spec.get("overhead") or {}).get(resource, "0"))


def _shares(cpu: Quantity) -> int:
    return min(max(2, cpu.milli_value() * 1024 // 1000), 262144)


def _quota(cpu: Quantity) -> int:
    return max(1000, cpu.milli_value() * CPU_PERIOD // 1000) if cpu else 0
