"""Extends the callers' rules of Services to their pods, for the enforcer of NetworkPolicies. Pure.

It goes by the Service's selector and not by its endpoints, so it covers a pod from its start.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import NamedTuple

from podling.firewall.packet_rules import Ports
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.proxy.mesh import callers, names, settings
from podling.proxy.mesh.callers import AllowedCallers
from podling.proxy.pods import Pod
from podling.proxy.policy.policies import NamedPort
from podling.proxy.policy.restrictions import Restriction


class Service(NamedTuple):
    key: str
    annotations: Mapping[str, str]
    """Those of the mesh, without their prefix."""
    selector: Mapping[str, str]
    ports: tuple[Ports | NamedPort, ...]


def read_service(service: Object) -> Service:
    spec = service["spec"]
    ports = tuple(map(_target, spec.get("ports") or ())) or (Ports(),)
    return Service(meta.key(service), settings.given(service), spec.get("selector") or {}, ports)


def restrictions(
    services: Iterable[Service], namespaces: Callable[[str], Object | None]
) -> Iterator[Restriction]:
    inherited: dict[str, dict[str, str]] = {}
    for service in services:
        namespace = meta.split_key(service.key)[0]
        if namespace not in inherited:
            inherited[namespace] = settings.given(namespaces(namespace) or {})
        values = {**inherited[namespace], **service.annotations}
        if names.ALLOWED_CALLERS not in values or service.key in names.NEVER_MESHED:
            continue
        found, _ = settings.read(values, namespace)
        if found.enabled and found.callers is not None and service.selector:
            yield Restriction(
                f"{names.PREFIX}{names.ALLOWED_CALLERS} of the Service {service.key}",
                namespace,
                service.selector,
                service.ports,
                partial(_allows, found.callers),
                found.callers.allows(callers.INGRESS),
                found.callers.allows(callers.OUTSIDE),
            )


def _allows(allowed: AllowedCallers, pod: Pod) -> bool:
    return allowed.allows(callers.identity(pod.namespace, pod.service_account))


def _target(port: Object) -> Ports | NamedPort:
    protocol, target = port.get("protocol") or "TCP", port.get("targetPort") or port["port"]
    return (
        NamedPort(target, protocol) if isinstance(target, str) else Ports(protocol, target, target)
    )
