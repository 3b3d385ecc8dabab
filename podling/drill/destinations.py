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


def find(
    url: str, namespace: str, services: Sequence[Object], ingresses: Sequence[Object]
) -> Destination:
    """Look among the Services of all namespaces and the Ingresses of one. Raises DrillError."""
    host = (urlsplit(url).hostname or "").removesuffix(".")
    for service in services:
        address = service["spec"].get("clusterIP")
        qualified = f"{meta.name(service)}.{meta.namespace(service)}"
        full = f"{qualified}.svc.cluster.local"
        names = {address, qualified, f"{qualified}.svc", full, *_addresses(service)}
        if address and (host in names or f"{host}.{namespace}" == qualified):
            return Destination(host, f"{full}." if address == "None" else address)
    for ingress in ingresses:
        hosts = [rule["host"] for rule in ingress["spec"].get("rules", ()) if rule.get("host")]
        is_served = any(fnmatchcase(host, each) for each in (*hosts, *_addresses(ingress)))
        if is_served or host == meta.name(ingress):
            if not _addresses(ingress):
                raise DrillError(
                    f"the Ingress {meta.name(ingress)} has no IP address in its status"
                )
            named = host if is_served or not hosts else hosts[0].replace("*", "drill")
            return Destination(named, _addresses(ingress)[0])
    known = [
        meta.name(each) for each in (*services, *ingresses) if meta.namespace(each) == namespace
    ]
    raise DrillError(
        f"{url} names no Service or Ingress; the namespace {namespace} has: "
        f"{', '.join(dict.fromkeys(known)) or 'none'}"
    )


def _addresses(obj: Object) -> list[str]:
    entries = obj.get("status", {}).get("loadBalancer", {}).get("ingress") or ()
    return [each["ip"] for each in entries if each.get("ip")]
