"""Computes the endpoints and ports of a Service from its pods. Pure.

If a Service's target port is a name, its pods may use different port numbers. Pods with the same
port numbers share slices. Source: the Kubernetes document "EndpointSlices".
"""

from collections.abc import Iterable, Mapping
from itertools import chain
from typing import Any

from podling.kube.objects import meta, pod_state
from podling.kube.objects.endpoint_slices import CONTROLLER, MANAGED_BY_LABEL, SERVICE_NAME_LABEL
from podling.kube.objects.meta import Object

MANAGED_BY = MANAGED_BY_LABEL
HEADLESS = "service.kubernetes.io/headless"
MANAGER = CONTROLLER
TOPOLOGY_ZONE = "topology.kubernetes.io/zone"

#: (name, protocol, number, application protocol) of each port; also names the group.
Ports = tuple[tuple[str, str, int, str], ...]


def is_managed(service: Object) -> bool:
    """Whether the endpoints of a Service are found by its selector."""
    spec = service.get("spec") or {}
    return bool(spec.get("selector")) and spec.get("type") != "ExternalName"


def address_types(service: Object) -> list[str]:
    return list((service.get("spec") or {}).get("ipFamilies") or ["IPv4"])


def group_by_ports(
    service: Object, pods: Iterable[Object], zones: Mapping[str, str], family: str
) -> dict[Ports, list[Object]]:
    """Return the endpoints of one address family, grouped by ports. `zones` maps nodes to zones."""
    groups: dict[Ports, list[Object]] = {}
    for pod in pods:
        address = _address(pod, family)
        if address and not pod_state.is_finished(pod):
            ports = resolve_ports(service, pod)
            groups.setdefault(ports, []).append(endpoint(service, pod, address, zones))
    return groups


def resolve_ports(service: Object, pod: Object) -> Ports:
    """Resolve the Service's target ports to numbers for this pod. Names that it lacks are left
    out.
    """
    resolved = []
    for port in (service.get("spec") or {}).get("ports") or ():
        protocol = port.get("protocol") or "TCP"
        number = _target(port, protocol, pod)
        if number is not None:
            application = port.get("appProtocol") or ""
            resolved.append((port.get("name") or "", protocol, number, application))
    return tuple(resolved)


def endpoint(service: Object, pod: Object, address: str, zones: Mapping[str, str]) -> Object:
    """Return the EndpointSlice endpoint for one pod of the Service.

    A terminating pod gets no new connections (`ready` is false), but may still be `serving`.
    """
    spec = service.get("spec") or {}
    serving, terminating = pod_state.is_ready(pod), meta.is_deleting(pod)
    ready = bool(spec.get("publishNotReadyAddresses")) or (serving and not terminating)
    found: Object = {
        "addresses": [address],
        "conditions": {"ready": ready, "serving": serving, "terminating": terminating},
        "targetRef": {
            "kind": "Pod",
            "namespace": meta.namespace(pod),
            "name": meta.name(pod),
            "uid": meta.uid(pod),
        },
    }
    pod_spec = pod.get("spec") or {}
    if hostname := _hostname(service, pod_spec):
        found["hostname"] = hostname
    if node := pod_state.node_name(pod):
        found["nodeName"] = node
        if zone := zones.get(node):
            found["zone"] = zone
        if ready and (hints := _hints(spec.get("trafficDistribution"), node, zone)):
            found["hints"] = hints
    return found


def regroup(groups: Iterable[tuple[Ports, list[Object]]]) -> dict[Ports, list[Object]]:
    """Group endpoints as the subsets of Endpoints do: each port once, with all that serve it."""
    listed = list(groups)
    serving: dict[Ports, list[int]] = {}
    for number, (ports, _) in enumerate(listed):
        for single in [(port,) for port in ports] if ports else [ports]:
            serving.setdefault(single, []).append(number)
    shared: dict[tuple[int, ...], list[Ports]] = {}
    for single, found in serving.items():
        shared.setdefault(tuple(found), []).append(single)
    return {
        tuple(chain(*singles)): [each for number in numbers for each in listed[number][1]]
        for numbers, singles in shared.items()
    }


def port_objects(ports: Ports) -> list[Object]:
    """Return the ports in the format of an EndpointSlice's `ports`."""
    return [
        {
            "name": name,
            "protocol": protocol,
            "port": number,
            **({"appProtocol": application} if application else {}),
        }
        for name, protocol, number, application in ports
    ]


def ports_of(slice_: Object) -> Ports:
    """Return the ports of an EndpointSlice; the inverse of `port_objects`."""
    return tuple(
        (
            port.get("name") or "",
            port.get("protocol") or "TCP",
            port.get("port") or 0,
            port.get("appProtocol") or "",
        )
        for port in slice_.get("ports") or ()
    )


def slice_labels(service: Object) -> dict[str, str]:
    """Return the labels for a Service's slices: its own, plus those that identify the slices."""
    labels = {
        name: value
        for name, value in meta.labels(service).items()
        if name not in (SERVICE_NAME_LABEL, MANAGED_BY, HEADLESS)
    }
    labels |= {SERVICE_NAME_LABEL: meta.name(service), MANAGED_BY: MANAGER}
    if (service.get("spec") or {}).get("clusterIP") == "None":
        labels[HEADLESS] = ""
    return labels


def _hints(distribution: str | None, node: str, zone: str | None) -> Object:
    """Return the hints that tell proxies whose clients should prefer an endpoint."""
    hints: Object = {}
    if zone and distribution in ("PreferClose", "PreferSameZone", "PreferSameNode"):
        hints["forZones"] = [{"name": zone}]
    if distribution == "PreferSameNode":
        hints["forNodes"] = [{"name": node}]
    return hints


def _target(port: Object, protocol: str, pod: Object) -> int | None:
    target: Any = port.get("targetPort")
    if isinstance(target, int) and target:
        return target
    if not target:
        return int(port.get("port") or 0) or None
    spec = pod.get("spec") or {}
    sidecars = [one for one in spec.get("initContainers") or () if one.get("restartPolicy")]
    for container in (*(spec.get("containers") or ()), *sidecars):
        for candidate in container.get("ports") or ():
            named = candidate.get("name") == target
            if named and (candidate.get("protocol") or "TCP") == protocol:
                return candidate.get("containerPort") or None
    return None


def _hostname(service: Object, pod_spec: Object) -> str:
    """Return the pod's hostname if its subdomain is this Service, or else an empty string."""
    if pod_spec.get("subdomain") != meta.name(service):
        return ""
    return str(pod_spec.get("hostname") or "")


def _address(pod: Object, family: str) -> str:
    status = pod.get("status") or {}
    addresses = [entry.get("ip", "") for entry in status.get("podIPs") or ()]
    for address in addresses or [status.get("podIP") or ""]:
        if address and (":" in address) == (family == "IPv6"):
            return str(address)
    return ""
