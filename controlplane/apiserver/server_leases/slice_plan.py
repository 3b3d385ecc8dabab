"""Plans the writes that make the EndpointSlices of `kubernetes` list the live servers. Pure.

A slice has one list of ports for all its addresses, so there is one slice for each port and address
family. For servers at 10.0.0.1:6443, 10.0.0.2:6443 and 10.0.0.2:6444:

    kubernetes              10.0.0.1, 10.0.0.2    port 6443
    kubernetes-ipv4-6444    10.0.0.2              port 6444

The slice named `kubernetes` keeps its port while any server uses it. Any other slice of the Service
is removed. If all servers have one port, the only case that kube-apiserver supports, the slice is
identical to kube-apiserver's, so the two do not overwrite each other.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from podling.controlplane.apiserver.server_leases.lease_keys import Endpoint
from podling.kube.objects import meta
from podling.kube.objects.endpoint_slices import SERVICE_NAME_LABEL
from podling.kube.objects.meta import Object

SERVICE = "kubernetes"
NAMESPACE = "default"
PORT_NAME = "https"


@dataclass(frozen=True, slots=True)
class Create:
    obj: Object


@dataclass(frozen=True, slots=True)
class Replace:
    """A planned update, which carries the resourceVersion of the state that it replaces."""

    obj: Object


@dataclass(frozen=True, slots=True)
class Remove:
    obj: Object


Write = Create | Replace | Remove


class Group(NamedTuple):
    """The address family and port that all addresses in one EndpointSlice share."""

    address_type: str
    port: int


def concerns(name: str, labels: Mapping[str, str]) -> bool:
    """Whether a slice of the namespace must be looked at: it is the Service's, or has a name that
    one of the Service's may need."""
    return name.startswith(SERVICE) or labels.get(SERVICE_NAME_LABEL) == SERVICE


def plan(living: Collection[Endpoint], slices: Iterable[Object]) -> list[Write]:
    """Return the writes to make, given the current `slices` that `concerns` selects.

    They are ordered so that the address of a live server is never missing in between.
    """
    now = {meta.name(obj): obj for obj in slices}
    wanted = _wanted(living, now.get(SERVICE))
    writes: list[Write] = []
    for name, obj in wanted.items():
        writes += _writes_for(obj, now.get(name))
    writes += [
        Remove(obj) for name, obj in now.items() if _has_service_label(obj) and name not in wanted
    ]
    return writes


def _wanted(living: Collection[Endpoint], first: Object | None) -> dict[str, Object]:
    """Return the desired slices by name; `first` is the existing slice named `kubernetes`."""
    groups: dict[Group, list[str]] = defaultdict(list)
    for endpoint in sorted(set(living)):
        groups[_group(endpoint)].append(endpoint.address)
    if not groups:  # the last one stops
        return {} if first is None else {SERVICE: {"ports": [], **first, "endpoints": []}}
    kept = _group_of(first)
    main = kept if kept in groups else min(groups)
    return {
        obj["metadata"]["name"]: obj
        for group, addresses in groups.items()
        for obj in [_slice(_name(group, main), group, addresses)]
    }


def _writes_for(wanted: Object, now: Object | None) -> Iterator[Write]:
    if now is None:
        yield Create(wanted)
    elif now.get("addressType") != wanted["addressType"]:  # which cannot be changed
        yield Remove(now)
        yield Create(wanted)
    elif not _matches_wanted(now, wanted):
        labels = {**meta.labels(now), SERVICE_NAME_LABEL: SERVICE}
        yield Replace(
            {
                **now,
                "metadata": {**now["metadata"], "labels": labels},
                "endpoints": wanted["endpoints"],
                "ports": wanted["ports"],
            }
        )


def _matches_wanted(now: Object, wanted: Object) -> bool:
    same = [(now.get(name) or []) == (wanted[name] or []) for name in ("endpoints", "ports")]
    return all(same) and _has_service_label(now)


def _has_service_label(obj: Object) -> bool:
    return meta.labels(obj).get(SERVICE_NAME_LABEL) == SERVICE


def _group(endpoint: Endpoint) -> Group:
    return Group("IPv6" if ":" in endpoint.address else "IPv4", endpoint.port)


def _group_of(obj: Object | None) -> Group | None:
    match obj:
        case {"addressType": str(address_type), "ports": [{"port": int(port)}]}:
            return Group(address_type, port)
    return None


def _name(group: Group, main: Group) -> str:
    if group == main:
        return SERVICE
    return f"{SERVICE}-{group.address_type.lower()}-{group.port}"


def _slice(name: str, group: Group, addresses: list[str]) -> Object:
    return {
        "metadata": {"name": name, "labels": {SERVICE_NAME_LABEL: SERVICE}},
        "addressType": group.address_type,
        "endpoints": [
            {"addresses": [address], "conditions": {"ready": True}} for address in addresses
        ],
        "ports": [{"name": PORT_NAME, "port": group.port, "protocol": "TCP"}],
    }
