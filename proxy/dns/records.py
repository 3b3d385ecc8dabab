"""Services and EndpointSlices -> what the cluster's zone holds. Pure.

Each object is read by itself (`read_service`, `read_slice`), so that one that cannot be read is
missing from the zone and nothing else is.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from podling.kube.objects import meta
from podling.kube.objects.meta import Object

SERVICE_NAME_LABEL = "kubernetes.io/service-name"


class NamedEndpoint(NamedTuple):
    """One endpoint of a headless Service."""

    hostname: str
    """The pod's hostname, or its address with dashes where it has none."""
    address: str


class Port(NamedTuple):
    name: str
    protocol: str
    """Lower case, as in `_tcp`."""
    number: int


@dataclass(frozen=True, slots=True)
class ServiceRecords:
    """What one Service puts into the zone."""

    cluster_ips: tuple[str, ...] = ()
    """Empty for a headless Service."""
    endpoints: tuple[NamedEndpoint, ...] = ()
    """Of a headless Service: those that are ready, or all where it publishes them so."""
    ports: tuple[Port, ...] = ()
    external_name: str = ""
    """Of an ExternalName Service: the name that it stands for."""


@dataclass(frozen=True, slots=True)
class Zone:
    """Everything that the zone holds."""

    services: Mapping[tuple[str, str], ServiceRecords] = field(default_factory=dict)
    """By namespace and name."""
    reverse: Mapping[str, str] = field(default_factory=dict)
    """Address -> name in the zone, without the zone itself: `web.default.svc`."""
    namespaces: frozenset[str] = frozenset()
    """Those with any Service, whose own names exist although they hold nothing."""


class ServiceFacts(NamedTuple):
    """What one Service says."""

    key: tuple[str, str]
    """Namespace and name."""
    records: ServiceRecords
    """Without endpoints."""
    headless: bool
    everybody: bool
    """Endpoints that are not ready are published too."""


class SliceFacts(NamedTuple):
    """What one EndpointSlice says."""

    service: tuple[str, str]
    """Namespace and name."""
    ready: frozenset[NamedEndpoint]
    unready: frozenset[NamedEndpoint]
    ports: frozenset[Port]


def read_service(service: Object) -> ServiceFacts:
    spec = service.get("spec") or {}
    key = (meta.namespace(service), meta.name(service))
    if spec.get("type") == "ExternalName":
        found = ServiceRecords(external_name=spec.get("externalName", ""))
        return ServiceFacts(key, found, headless=False, everybody=False)
    addresses = tuple(ip for ip in spec.get("clusterIPs") or [spec.get("clusterIP", "")] if ip)
    if addresses == ("None",):
        everybody = bool(spec.get("publishNotReadyAddresses"))
        return ServiceFacts(key, ServiceRecords(), headless=True, everybody=everybody)
    found = ServiceRecords(cluster_ips=addresses, ports=tuple(_ports(spec)))
    return ServiceFacts(key, found, headless=False, everybody=False)


def read_slice(endpoint_slice: Object) -> SliceFacts:
    endpoints: dict[bool, set[NamedEndpoint]] = {True: set(), False: set()}
    ipv4 = endpoint_slice.get("addressType") == "IPv4"
    for endpoint in (ipv4 and endpoint_slice.get("endpoints")) or ():
        ready = (endpoint.get("conditions") or {}).get("ready", True) is not False
        for address in endpoint.get("addresses") or ():
            name = endpoint.get("hostname") or address.replace(".", "-")
            endpoints[ready].add(NamedEndpoint(name, address))
    owner = meta.labels(endpoint_slice).get(SERVICE_NAME_LABEL, "")
    return SliceFacts(
        (meta.namespace(endpoint_slice), owner),
        frozenset(endpoints[True]),
        frozenset(endpoints[False]),
        frozenset(_ports(endpoint_slice)),
    )


def build(services: Iterable[ServiceFacts], slices: Iterable[SliceFacts]) -> Zone:
    """The zone for what these Services and EndpointSlices say."""
    slices_of: dict[tuple[str, str], list[SliceFacts]] = {}
    for endpoint_slice in slices:
        slices_of.setdefault(endpoint_slice.service, []).append(endpoint_slice)
    records: dict[tuple[str, str], ServiceRecords] = {}
    reverse: dict[str, str] = {}
    for service in services:
        key, found = service.key, service.records
        if service.headless:
            found = _headless(service, slices_of.get(key, ()))
        records[key] = found
        name = f"{key[1]}.{key[0]}.svc"
        reverse.update((address, name) for address in found.cluster_ips)
        reverse.update((e.address, f"{e.hostname}.{name}") for e in found.endpoints)
    return Zone(records, reverse, frozenset(namespace for namespace, _ in records))


def _headless(service: ServiceFacts, slices: Sequence[SliceFacts]) -> ServiceRecords:
    endpoints = {endpoint for one in slices for endpoint in one.ready}
    if service.everybody:
        endpoints |= {endpoint for one in slices for endpoint in one.unready}
    ports = {port for one in slices for port in one.ports}
    return replace(service.records, endpoints=tuple(sorted(endpoints)), ports=tuple(sorted(ports)))


def _ports(holder: Object) -> list[Port]:
    """The named ports of a Service's spec, or of a slice."""
    return [
        Port(port["name"], (port.get("protocol") or "TCP").lower(), port["port"])
        for port in holder.get("ports") or ()
        if port.get("name") and port.get("port")
    ]
