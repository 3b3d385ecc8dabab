"""Finds the addresses of an APIService's server, or the reason why there is none. Pure.

Requests go straight to the endpoints of the Service, as with kube-apiserver's
--enable-aggregator-routing, so they do not depend on a service proxy. The reasons and messages are
upstream's.
"""

from collections.abc import Sequence
from typing import NamedTuple

from podling.controlplane.apiserver.registry.own_writes import Condition
from podling.kube.objects.meta import Object

AVAILABLE = "Available"
PASSED = Condition(AVAILABLE, "True", "Passed", "all checks passed")
LOCAL = Condition(AVAILABLE, "True", "Local", "Local APIServices are always available")


class Address(NamedTuple):
    """One endpoint of an aggregated server."""

    host: str
    port: int

    @property
    def url(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"https://{host}:{self.port}"


class Unavailable(Exception):
    """An aggregated server cannot be used; `condition` says why."""

    def __init__(self, reason: str, message: str) -> None:
        super().__init__(message)
        self.condition = Condition(AVAILABLE, "False", reason, message)


def addresses(reference: Object, service: Object | None, slices: Sequence[Object]) -> list[Address]:
    """Return the ready endpoints of an APIService's `spec.service`. Raises Unavailable."""
    where, port = f'service/{reference["name"]} in "{reference["namespace"]}"', reference["port"]
    if service is None:
        raise Unavailable("ServiceNotFound", f"{where} is not present")
    spec = service["spec"]
    if spec.get("type") == "ExternalName":
        return [Address(spec["externalName"], port)]
    names = [each.get("name") or "" for each in spec.get("ports") or () if each["port"] == port]
    if not names:
        raise Unavailable("ServicePortError", f"{where} is not listening on port {port}")
    if not slices:
        raise Unavailable("EndpointsNotFound", f"cannot find endpointslices for {where}")
    found = {
        Address(endpoint["addresses"][0], target["port"])
        for each in slices
        for target in each.get("ports") or ()
        if (target.get("name") or "") == names[0] and target.get("port")
        for endpoint in each.get("endpoints") or ()
        if (endpoint.get("conditions") or {}).get("ready") is not False
    }
    if not found:
        text = f'endpointslices for {where} have no addresses with port name "{names[0]}"'
        raise Unavailable("MissingEndpoints", text)
    return sorted(found)
