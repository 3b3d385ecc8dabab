"""Kubelet admission: decides whether this node accepts a pod that is bound to it. Pure.

The scheduler makes the same checks, but a pod with `nodeName` bypasses it, and the node may have
changed since. Reasons and texts are the upstream kubelet's (`pkg/kubelet/lifecycle`, predicate.go),
because people search for them. The first failing check is reported, in this order:

    resources, node selector and affinity, node name, host ports, taints with the effect NoExecute
"""

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from podling.kube.objects import conditions, meta, quantity
from podling.kube.objects.meta import Object
from podling.kube.objects.node_selection import (
    NO_EXECUTE,
    node_selection,
    taints_of,
    tolerates,
    tolerations,
)
from podling.kube.objects.qos import qos_class
from podling.node.kubelet.planning import pod_spec, static_pod

PRESSURES: Final = ("MemoryPressure", "DiskPressure", "PIDPressure")
CRITICAL_PRIORITY: Final = 2_000_000_000
ANY_ADDRESS: Final = "0.0.0.0"

#: A host port as (address, protocol, port number).
HostPort = tuple[str, str, int]


@dataclass(frozen=True, slots=True)
class Rejection:
    """The `status.reason` and message with which the kubelet rejects a pod."""

    reason: str
    message: str


class Reservations:
    """The resources and host ports that the admitted pods hold on their node."""

    def __init__(self) -> None:
        self.total: Counter[str] = Counter()
        self.requests: dict[str, Counter[str]] = {}
        self.ports: dict[str, list[HostPort]] = {}
        """The host ports of each pod, by UID."""

    def add(self, pod: Object) -> None:
        """Reserve a pod's requests and host ports, replacing its previous reservation."""
        uid = meta.uid(pod)
        self.remove(uid)
        self.requests[uid], self.ports[uid] = _requests(pod), list(_host_ports(pod))
        self.total.update(self.requests[uid])

    def remove(self, uid: str) -> None:
        self.total.subtract(self.requests.pop(uid, ()))
        self.ports.pop(uid, None)


def check(pod: Object, node: Object, others: Reservations) -> Rejection | None:
    """Return why `pod` cannot run on `node` beside the admitted pods in `others`, or None."""
    system = (pod["spec"].get("os") or {}).get("name") or "linux"
    if system != "linux":
        text = "Failed to admit pod as the OS field doesn't match node OS"
        return Rejection("PodOSNotSupported", text)
    lacking = _under_pressure(pod, node) or _lacking_resource(pod, node, others.total)
    if lacking is not None:
        return lacking
    if not node_selection(pod["spec"]).matches(meta.name(node), meta.labels(node)):
        return _failed("NodeAffinity", "node(s) didn't match Pod's node affinity/selector")
    if pod["spec"].get("nodeName") != meta.name(node):
        return _failed("NodeName", "node(s) didn't match the requested node name")
    taken = [port for ports in others.ports.values() for port in ports]
    if any(_ports_conflict(wanted, port) for wanted in _host_ports(pod) for port in taken):
        return _failed("NodePorts", "node(s) didn't have free ports for the requested pod ports")
    accepted = tolerations(pod["spec"])
    if not all(tolerates(accepted, taint) for taint in taints_of(node, NO_EXECUTE)):
        return _failed("TaintToleration", "node(s) had taints that the pod didn't tolerate")
    return None


def check_resize(pod: Object, node: Object, reserved: Reservations) -> Rejection | None:
    """Return why an admitted pod cannot get the resources that it now requests, or None."""
    others = reserved.total - reserved.requests[meta.uid(pod)]
    if never := _lacking_resource(pod, node, Counter()):
        text = never.message.replace("resource:", "capacity:").replace(" used: 0,", "")
        return Rejection("Infeasible", text)
    lacking = _lacking_resource(pod, node, others)
    return None if lacking is None else Rejection("Deferred", lacking.message)


def is_critical(pod: Object) -> bool:
    """Return whether a pod is critical, so that node pressure neither rejects nor evicts it."""
    return static_pod.is_static(pod) or (pod["spec"].get("priority") or 0) >= CRITICAL_PRIORITY


def _under_pressure(pod: Object, node: Object) -> Rejection | None:
    found = [kind for kind in PRESSURES if conditions.status_of(node, kind) == conditions.TRUE]
    if not found or is_critical(pod):
        return None
    if found == ["MemoryPressure"]:
        taint = {"key": "node.kubernetes.io/memory-pressure", "effect": "NoSchedule"}
        if qos_class(pod["spec"]) != "BestEffort" or tolerates(tolerations(pod["spec"]), taint):
            return None
    return Rejection("Evicted", f"The node had condition: [{' '.join(found)}]. ")


def _failed(predicate: str, text: str) -> Rejection:
    return Rejection(predicate, f"Predicate {predicate} failed: {text}")


def _lacking_resource(pod: Object, node: Object, used: Counter[str]) -> Rejection | None:
    allocatable = (node.get("status") or {}).get("allocatable") or {}
    for name, amount in _requests(pod).items():
        # What no node of its kind has, such as a device, is the scheduler's to judge.
        if name not in allocatable:
            continue
        capacity = _amount(name, allocatable[name])
        if amount > capacity - used[name]:
            text = f"requested: {amount}, used: {used[name]}, capacity: {capacity}"
            return Rejection(f"OutOf{name}", f"Node didn't have enough resource: {name}, {text}")
    return None


def _requests(pod: Object) -> Counter[str]:
    """Return a pod's peak requests; sidecars keep running, while other init containers do not."""
    sidecars: Counter[str] = Counter()
    peak: Counter[str] = Counter()
    for spec in pod_spec.init_containers(pod):
        peak |= sidecars + _requests_of(spec)
        if pod_spec.is_sidecar(spec):
            sidecars += _requests_of(spec)
    running = sum((_requests_of(spec) for spec in pod_spec.containers(pod)), sidecars)
    pod_level = _amounts((pod["spec"].get("resources") or {}).get("requests"))
    return Counter(pods=1) + (peak | running | pod_level) + _amounts(pod["spec"].get("overhead"))


def _requests_of(spec: Object) -> Counter[str]:
    """Return a container's requests; a missing request defaults to the limit."""
    resources = spec.get("resources") or {}
    return _amounts({**(resources.get("limits") or {}), **(resources.get("requests") or {})})


def _amounts(resources: Mapping[str, str] | None) -> Counter[str]:
    return Counter({name: _amount(name, text) for name, text in (resources or {}).items()})


def _amount(name: str, text: str) -> int:
    """Parse a quantity: CPU into millicores, and everything else into whole units."""
    amount = quantity.parse(text)
    return amount.milli_value() if name == "cpu" else amount.value()


def _host_ports(pod: Object) -> Iterator[HostPort]:
    for spec in pod_spec.all_containers(pod):
        if spec in pod_spec.init_containers(pod) and not pod_spec.is_sidecar(spec):
            continue
        for port in spec.get("ports") or ():
            if port.get("hostPort"):
                yield (
                    port.get("hostIP") or ANY_ADDRESS,
                    port.get("protocol", "TCP"),
                    port["hostPort"],
                )


def _ports_conflict(one: HostPort, other: HostPort) -> bool:
    return one[1:] == other[1:] and (one[0] == other[0] or ANY_ADDRESS in (one[0], other[0]))
