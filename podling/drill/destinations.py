"""Finds the Service or Ingress that a URL names, so that no request leaves the cluster. Pure."""

from collections.abc import Sequence
from fnmatch import fnmatchcase
from typing import NamedTuple
from urllib.parse import urlsplit

from podling.drill.scenario import DrillError
from podling.kube.objects import meta
from podling.kube.objects.meta import Object


class Destination(NamedTuple):
    host: str
    """The name that requests carry."""
    address: str
    """The address to connect to, or the DNS name of a headless Service."""
    port: int


def find(
    url: str, namespace: str, services: Sequence[Object], ingresses: Sequence[Object]
) -> Destination:
    """Look among the Services of all namespaces and the Ingresses of one. Raises DrillError."""
    parts = urlsplit(url)
    host = (parts.hostname or "").removesuffix(".")
    usual_port = 443 if parts.scheme == "https" else 80
    services = [each for each in services if each["spec"].get("clusterIP")]
    for service in services:
        if found := _of_service(service, host, parts.port or usual_port, namespace):
            return found
    for ingress in ingresses:
        # Another port is the one at which the machine reaches the Ingress, but pods do not.
        if found := _of_ingress(ingress, host, usual_port):
            return found
    known = {meta.name(e) for e in (*services, *ingresses) if meta.namespace(e) == namespace}
    raise DrillError(
        f"{url} names no Service or Ingress that leads to pods; the namespace {namespace} has: "
        f"{', '.join(sorted(known)) or 'none'}"
    )


def _of_service(service: Object, host: str, port: int, namespace: str) -> Destination | None:
    address = service["spec"]["clusterIP"]
    qualified = f"{meta.name(service)}.{meta.namespace(service)}"
    full = f"{qualified}.svc.cluster.local"
    names = {address, qualified, f"{qualified}.svc", full, *_addresses(service)}
    if host not in names and f"{host}.{namespace}" != qualified:
        return None
    if address == "None":
        return Destination(host, f"{full}.", port)
    ports = [str(each["port"]) for each in service["spec"]["ports"]]
    if str(port) not in ports:
        raise DrillError(f"the Service {qualified} has no port {port}, only {', '.join(ports)}")
    return Destination(host, address, port)


def _of_ingress(ingress: Object, host: str, port: int) -> Destination | None:
    hosts = [rule.get("host") or "localhost" for rule in ingress["spec"].get("rules") or [{}]]
    addresses = _addresses(ingress)
    if host == meta.name(ingress) and host not in hosts:
        host = hosts[0].replace("*", "drill")
    if not any(fnmatchcase(host, each) for each in (*hosts, *addresses)):
        return None
    if not addresses:
        raise DrillError(f"the Ingress {meta.name(ingress)} has no IP address in its status")
    return Destination(host, addresses[0], port)


def _addresses(obj: Object) -> list[str]:
    entries = obj.get("status", {}).get("loadBalancer", {}).get("ingress") or ()
    return [each["ip"] for each in entries if each.get("ip")]
