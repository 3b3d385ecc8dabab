"""Attaches HTTPRoutes and GRPCRoutes to the Services that are their parents. Pure."""

from collections.abc import Callable, Iterator
from functools import partial
from typing import NamedTuple

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.proxy.gateway import api, route_rules
from podling.proxy.gateway.api import Condition
from podling.proxy.gateway.references import References, Unresolved
from podling.proxy.gateway.route_backends import RouteBackends
from podling.proxy.gateway.route_rules import Ranked
from podling.proxy.http_core.table import Backend
from podling.proxy.mesh.names import CONTROLLER, PREFIX
from podling.proxy.mesh.ports import http_ports, tcp_ports
from podling.proxy.mesh.settings import Settings

Services = Callable[[str], tuple[Object, Settings] | None]
"""Returns the Service with a key, and its settings."""


class Attachment(NamedTuple):
    """What a route does for one of its parentRefs."""

    ref: Object
    conditions: tuple[Condition, ...]
    service: str = ""
    ports: tuple[str, ...] = ()
    """The names of the Service's ports whose requests it routes."""
    rules: tuple[Ranked, ...] = ()


def service_parents(route: Object) -> list[Object]:
    refs = (route.get("spec") or {}).get("parentRefs") or ()
    return [
        ref for ref in refs if ref.get("group") in ("", "core") and ref.get("kind") == "Service"
    ]


def concerns_mesh(route: Object) -> bool:
    """Whether a route has a Service as its parent, or still has the status of one."""
    entries = (route.get("status") or {}).get("parents") or ()
    return bool(service_parents(route)) or any(
        one.get("controllerName") == CONTROLLER for one in entries
    )


def attach(route: Object, services: Services) -> Iterator[Attachment]:
    routing = route_rules.translate(route, partial(_backend, route, services))
    for ref in service_parents(route):
        key = meta.join_key(meta.namespace(route), ref["name"])
        try:
            ports = _ports(route, ref, services(key))
        except Unresolved as error:
            refused = error.condition._replace(type=api.ACCEPTED)
            yield Attachment(ref, (refused, routing.conditions[1]))
        else:
            yield Attachment(ref, routing.conditions, key, ports, routing.rules)


def _ports(route: Object, ref: Object, found: tuple[Object, Settings] | None) -> tuple[str, ...]:
    if ref.get("namespace") not in (None, meta.namespace(route)):
        raise Unresolved("UnsupportedValue", "The route must be in the namespace of its Service.")
    if found is None:
        raise Unresolved("NoMatchingParent", f"The Service {ref['name']} does not exist.")
    service, settings = found
    if not tcp_ports(service):
        raise Unresolved("NoMatchingParent", "The Service has no TCP port at a cluster IP.")
    if not settings.enabled:
        raise Unresolved("NotAllowedByListeners", f"{PREFIX}enabled is false for the Service.")
    number, name = ref.get("port"), ref.get("sectionName")
    named = (
        port.name
        for port in tcp_ports(service)
        if number in (None, port.port) and name in (None, port.name)
    )
    ports = tuple(named if number or name else http_ports(service, settings))
    if not ports:
        lacks = "such port" if number or name else "port that is known to be HTTP; name the port"
        raise Unresolved("NoMatchingParent", f"The Service has no {lacks}.")
    return ports


def _backend(route: Object, services: Services, ref: Object) -> Backend:
    def look_up(_kind: object, key: str) -> Object | None:
        found = services(key)
        return None if found is None else found[0]

    if ref.get("namespace") not in (None, meta.namespace(route)):
        raise Unresolved("RefNotPermitted", "A backend must be in the namespace of the route.")
    backend = RouteBackends(route, References(look_up, {})).resolve(ref)
    if backend.target and not tcp_ports(look_up(None, backend.target.service) or {}):
        raise Unresolved("InvalidKind", f"The service proxy does not serve {ref['name']}.")
    return backend
