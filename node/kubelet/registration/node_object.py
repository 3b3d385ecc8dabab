"""Builds the Node object and status that a kubelet writes. Pure.

The conditions of other writers are left unchanged, and so are the taints.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from podling.kube.objects import conditions, quantity, timestamps
from podling.kube.objects.meta import Object
from podling.kube.objects.node_selection import POLICIES_NOT_ENFORCED

PRESSURES = {
    "MemoryPressure": (
        ("KubeletHasSufficientMemory", "kubelet has sufficient memory available"),
        ("KubeletHasInsufficientMemory", "kubelet has insufficient memory available"),
    ),
    "DiskPressure": (
        ("KubeletHasNoDiskPressure", "kubelet has no disk pressure"),
        ("KubeletHasDiskPressure", "kubelet has disk pressure"),
    ),
    "PIDPressure": (
        ("KubeletHasSufficientPID", "kubelet has sufficient PID available"),
        ("KubeletHasInsufficientPID", "kubelet has insufficient PID available"),
    ),
}
"""Reason and message of each condition, when it is false and when it is true."""
HOSTNAME_LABEL = "kubernetes.io/hostname"
ISOLATION_LABEL = "podling.io/isolation"


@dataclass(frozen=True, slots=True)
class Machine:
    """The facts about a machine that do not change while the kubelet runs."""

    architecture: str
    operating_system: str
    kernel_version: str
    os_image: str
    machine_id: str
    boot_id: str
    cpus: int
    memory: int
    """The total memory in bytes."""
    storage: int
    """The size in bytes of the file system that holds the pods."""


@dataclass(frozen=True, slots=True)
class Readiness:
    """Whether the node is Ready, with the reason and message of that condition."""

    ready: bool
    reason: str
    message: str


READY = Readiness(True, "KubeletReady", "kubelet is posting ready status")
NO_POD_CIDR = "no pod CIDR has been assigned to this node yet (spec.podCIDR)"
STARTING = Readiness(False, "KubeletNotReady", NO_POD_CIDR)
"""The readiness before the kubelet has checked anything. It names what a new Node lacks longest."""


@dataclass(frozen=True, slots=True)
class NodeReport:
    """The kubelet's current knowledge of its node, from which the Node's status is built."""

    name: str
    machine: Machine
    capacity: Mapping[str, str]
    allocatable: Mapping[str, str]
    addresses: Sequence[str]
    """The node's IP addresses, the main one first; empty while they are not known."""
    port: int
    """The port of the kubelet API; 0 if it is not listening yet."""
    runtime: str
    """The container runtime, as `name://version`."""
    version: str
    readiness: Readiness
    pressure: frozenset[str] = frozenset()
    """The conditions of PRESSURES that are true."""
    runtime_handlers: Sequence[Object] = ()
    enforces_policies: bool = True
    isolation_level: str = ""
    """The isolation level of pods without a RuntimeClass; empty if the runtime has no levels."""


def allocatable(
    whole: Mapping[str, str], reserved: Mapping[str, quantity.Quantity]
) -> dict[str, str]:
    """Return what is left of a node's capacity for its pods."""
    left = dict(whole)
    for name in whole.keys() & reserved:
        left[name] = str(max(quantity.parse(whole[name]) - reserved[name], quantity.parse(0)))
    return left


def capacity(machine: Machine, max_pods: int, given: Mapping[str, str]) -> dict[str, str]:
    """Return the node's capacity from the machine's resources, overridden by `given`."""
    found = {
        "cpu": str(machine.cpus),
        "memory": f"{machine.memory // 1024}Ki",
        "ephemeral-storage": f"{machine.storage // 1024}Ki",
        "pods": str(max_pods),
    }
    return found | dict(given)


def labels(report: NodeReport) -> dict[str, str]:
    return {
        HOSTNAME_LABEL: report.name,
        "kubernetes.io/os": report.machine.operating_system,
        "kubernetes.io/arch": report.machine.architecture,
        "beta.kubernetes.io/os": report.machine.operating_system,
        "beta.kubernetes.io/arch": report.machine.architecture,
        **({ISOLATION_LABEL: report.isolation_level} if report.isolation_level else {}),
        **({} if report.enforces_policies else {POLICIES_NOT_ENFORCED: "true"}),
    }


def spec(provider_id: str, pod_cidr: str) -> Object:
    """Return the spec of a new Node, leaving empty values for the controllers to set."""
    found: Object = {"providerID": provider_id} if provider_id else {}
    return found | ({"podCIDR": pod_cidr, "podCIDRs": [pod_cidr]} if pod_cidr else {})


def status(report: NodeReport, previous: Object, now: float) -> Object:
    """Return the Node status to report, given the `previous` one from the API."""
    machine = report.machine
    addresses = [{"type": "InternalIP", "address": address} for address in report.addresses]
    # Administrators advertise extended resources by patching the capacity.
    advertised = previous.get("capacity") or {}
    found: Object = {
        "capacity": {**advertised, **report.capacity},
        "allocatable": {**advertised, **report.allocatable},
        "addresses": [*addresses, {"type": "Hostname", "address": report.name}],
        "conditions": _conditions(report, previous, now),
        "nodeInfo": {
            "architecture": machine.architecture,
            "bootID": machine.boot_id,
            "containerRuntimeVersion": report.runtime,
            "kernelVersion": machine.kernel_version,
            "kubeProxyVersion": "",
            "kubeletVersion": report.version,
            "machineID": machine.machine_id,
            "operatingSystem": machine.operating_system,
            "osImage": machine.os_image,
            "systemUUID": machine.machine_id,
        },
    }
    if report.runtime_handlers:
        found["runtimeHandlers"] = list(report.runtime_handlers)
    if report.port:
        found["daemonEndpoints"] = {"kubeletEndpoint": {"Port": report.port}}
    return found


def _conditions(report: NodeReport, previous: Object, now: float) -> list[Object]:
    found: list[Object] = list(previous.get("conditions") or [])
    for kind, texts in PRESSURES.items():
        holds = kind in report.pressure
        found = conditions.set_condition(found, kind, str(holds), *texts[holds], now)
    readiness = report.readiness
    ready = "True" if readiness.ready else "False"
    found = conditions.set_condition(
        found, "Ready", ready, readiness.reason, readiness.message, now
    )
    ours = {*PRESSURES, "Ready"}
    stamp = timestamps.format_time(now)
    return [
        {**entry, "lastHeartbeatTime": stamp} if entry["type"] in ours else entry for entry in found
    ]


def differs(old: Object, new: Object) -> bool:
    """Whether two statuses differ in more than the time of the heartbeat."""
    return any(
        _without_heartbeats(key, old.get(key)) != _without_heartbeats(key, value)
        for key, value in new.items()
    )


def _without_heartbeats(key: str, value: object) -> object:
    if key != "conditions" or not isinstance(value, list):
        return value
    return [
        {name: part for name, part in entry.items() if name != "lastHeartbeatTime"}
        for entry in value
    ]
