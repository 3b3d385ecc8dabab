"""The limits of the Services that a project's user writes. Pure."""

from collections.abc import Collection, Iterable, Iterator

from podling.controlplane.apiserver.admission.project_limits import violations
from podling.controlplane.apiserver.admission.project_limits.violations import Violation
from podling.kube.objects import annotation_values, meta
from podling.kube.objects.annotation_values import HostPort
from podling.kube.objects.meta import Object
from podling.kube.objects.service_annotations import ALIASES, ALL_PORTS, HOST_PORTS

_LOCALHOST = "127.0.0.1"
_FIRST_FREE_PORT = 1024


def of(service: Object) -> Iterator[Violation]:
    spec = service["spec"]
    yield from violations.of_metadata(service, (ALIASES, ALL_PORTS, HOST_PORTS))
    if name := spec.get("externalName"):
        yield Violation("spec.externalName", f"lead a Service to {name}")
    for address in sorted(
        {spec.get("clusterIP") or "None", *spec.get("clusterIPs", ())} - {"None"}
    ):
        yield Violation("spec.clusterIP", f"choose the address {address}")
    for port in spec.get("ports") or ():
        number = f"{port['port']}/{port['protocol']}"
        if spec["type"] in ("NodePort", "LoadBalancer"):
            yield Violation("spec.type", f"open the port {number} with the type {spec['type']}")
        if node_port := port.get("nodePort"):
            yield Violation("spec.ports", f"use the node port {node_port}")
        for address in spec.get("externalIPs") or ():
            yield Violation(
                "spec.externalIPs", f"open the port {number} at the external IP {address}"
            )
    for each in _served(service):
        if each.address != _LOCALHOST:
            action = f"open the port {each} of the machines; publish it without an address"
            yield Violation(f"metadata.annotations[{HOST_PORTS}]", action)


def drop_unavailable_ports(service: Object, old: Object, others: Iterable[Object]) -> list[str]:
    """Remove a Service's new localhost ports that are privileged or in use, and return a warning
    for each.

    Two projects often publish the same port, which should not fail a deploy. But if the port
    stayed, the older Service would get it, even if it asked last.
    """
    had = set(map(str, _served(old)))
    taken = {
        (each.port, each.protocol) for it in others for each in annotation_values.host_ports(it)
    }
    new = [it for it in _served(service) if it.address == _LOCALHOST and str(it) not in had]
    dropped = {each: why for each in new if (why := _why_unavailable(each, taken))}
    if dropped:
        kept = (each for each in annotation_values.host_ports(service) if each not in dropped)
        notes = service["metadata"]["annotations"]
        notes[HOST_PORTS] = ",".join("{}:{}:{}/{}".format(*each) for each in kept)
    return [
        f"{meta.name(service)} does not answer at localhost:{each.port}, because {why}"
        for each, why in dropped.items()
    ]


def _why_unavailable(port: HostPort, taken: Collection[tuple[int, str]]) -> str:
    if port.port < _FIRST_FREE_PORT:
        return f"a project's user gets no port below {_FIRST_FREE_PORT}"
    return "another namespace has that port" if (port.port, port.protocol) in taken else ""


def _served(service: Object) -> list[HostPort]:
    """Return the host ports that map to one of the Service's ports. The others have
    no effect yet.
    """
    listed = (service.get("spec") or {}).get("ports") or ()
    ports = {(each.get("port"), each.get("protocol")) for each in listed}
    wanted = annotation_values.host_ports(service)
    return [each for each in wanted if (each.service_port, each.protocol) in ports]
