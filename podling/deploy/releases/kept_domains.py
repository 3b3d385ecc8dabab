"""Replaces the domains of an earlier release by the current ones, for a rollback. Pure.

A rollback does not change DNS records, so it must not change which domains are served.
"""

import copy
from collections.abc import Sequence
from typing import NamedTuple

from podling.deploy import checks, domains
from podling.kube.objects import meta
from podling.kube.objects.first_request import FirstRequest
from podling.kube.objects.meta import Object


class _Backend(NamedTuple):
    service: str
    port: int


def applied(goal: Sequence[Object], today: Sequence[Object]) -> list[Object]:
    """Return the objects of a rollback's target release, `goal`, with the domains of the current
    release's objects, `today`.

    A domain is left out if no service in the target release can serve it.
    """
    had, wanted = domains.among(goal), domains.among(today)
    if had == wanted:
        return list(goal)
    ingresses = [
        _leading_to(ingress, backend)
        for name, ingress in wanted.items()
        if (backend := _server(goal, today, ingress, had.get(name)))
    ]
    # As in a deploy, a service has a name below localhost only if it has no domain.
    for ingress in (*_ingresses(goal), *_ingresses(today)):
        backend = _port_of(goal, _backend(ingress))
        is_served = any(_backend(each).service == _backend(ingress).service for each in ingresses)
        is_taken = _host(ingress) in map(_host, ingresses)
        if backend and not (is_served or is_taken or domains.among([ingress])):
            ingresses.append(_leading_to(ingress, backend))
    hosts = {_backend(each).service: _host(each) for each in reversed(ingresses)}
    others = (each for each in goal if each["kind"] != "Ingress")
    return [*(_asked_at(each, hosts.get(meta.name(each), "")) for each in others), *ingresses]


def _server(
    goal: Sequence[Object], today: Sequence[Object], ingress: Object, former: Object | None
) -> _Backend | None:
    """Return the service and port that should serve one of the current domains after a rollback to
    the objects in `goal`.

    The service may have had another name in that older release.
    """
    if same := _port_of(goal, _backend(ingress)):
        return same
    if former:
        return _backend(former)
    # Assume a rename only if each release has one HTTP service, so that no internal one becomes
    # public.
    old, new = ({*map(_backend, _ingresses(each))} for each in (goal, today))
    names = {meta.name(each) for each in today if each["kind"] == "Service"}
    gone = [each for each in old if each.service not in names]
    return gone[0] if gone and len(old) == len(new) == 1 else None


def _port_of(goal: Sequence[Object], wanted: _Backend) -> _Backend | None:
    """Return the port at which a service speaks HTTP in the old release, if it does."""
    for backend in map(_backend, _ingresses(goal)):
        if backend.service == wanted.service:
            return backend
    services = (it for it in goal if (it["kind"], meta.name(it)) == ("Service", wanted.service))
    ports = {port["port"] for each in services for port in each["spec"].get("ports", ())}
    return wanted if wanted.port in ports else None


def _asked_at(obj: Object, host: str) -> Object:
    """Return a Deployment changed so that the `GET /` with which its new pods are checked has
    `host` as its Host header.
    """
    request = FirstRequest.of(obj["spec"]["template"]) if obj["kind"] == "Deployment" else None
    if request is None or not host or request.host == host:
        return obj
    return checks.added(obj, checks.named_port(obj), host)


def _ingresses(objects: Sequence[Object]) -> list[Object]:
    return [each for each in objects if each["kind"] == "Ingress"]


def _host(ingress: Object) -> str:
    return str(ingress["spec"]["rules"][0]["host"])


def _service(ingress: Object) -> Object:
    service: Object = ingress["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]
    return service


def _backend(ingress: Object) -> _Backend:
    return _Backend(_service(ingress)["name"], _service(ingress)["port"]["number"])


def _leading_to(ingress: Object, backend: _Backend) -> Object:
    result = copy.deepcopy(ingress)
    _service(result).update(name=backend.service, port={"number": backend.port})
    return result
