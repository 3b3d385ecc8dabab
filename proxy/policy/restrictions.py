"""Closes ports of pods to all but some callers, whatever the NetworkPolicies allow. Pure.

This is how the callers' rules of the mesh hold at the pods' own addresses.
"""

import operator
from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import reduce
from itertools import pairwise
from typing import NamedTuple

from podling.firewall.address_sets import EVERYTHING, AddressSet
from podling.firewall.packet_rules import PORT_MAX, Call, Direction, Permit, Ports
from podling.proxy.pods import Pod
from podling.proxy.policy.policies import NamedPort
from podling.proxy.policy.topology import INGRESS_PROXY, Topology

PORTS_MAX = 100
"""The ports of a Service beyond which its rule covers all ports of its pods."""
_PROTOCOLS = ("TCP", "UDP", "SCTP")


class Restriction(NamedTuple):
    """The pods behind one Service, and who may call them."""

    origin: str
    """What it was made from, for people."""
    namespace: str
    selector: Mapping[str, str]
    ports: tuple[Ports | NamedPort, ...]
    allows_pod: Callable[[Pod], bool]
    allows_ingress: bool
    allows_outside: bool


class Limit(NamedTuple):
    """Lets only `sources` call these ports of `destinations`."""

    sources: AddressSet
    destinations: AddressSet
    ports: Ports
    origin: str

    def denies(self, call: Call) -> bool:
        applies = self.ports.include(*call[2:]) and call.destination in self.destinations
        return applies and call.source not in self.sources


def limits(
    restriction: Restriction, topology: Topology, pods: Mapping[int, Pod]
) -> Iterator[Limit]:
    """Resolve a restriction to addresses. Nodes may always call, as probes must."""
    real = {number: pod for number, pod in pods.items() if number >= 0}
    allowed = [number for number, pod in real.items() if restriction.allows_pod(pod)]
    sources = AddressSet.of(allowed + [INGRESS_PROXY] * restriction.allows_ingress) | topology.nodes
    if restriction.allows_outside:
        sources |= EVERYTHING - topology.pod_addresses - AddressSet.of(topology.built_in_pods)
    by_ports: dict[Ports, list[int]] = {}
    listed = restriction.ports if len(restriction.ports) <= PORTS_MAX else (Ports(),)
    for number, pod in real.items():
        if (
            pod.namespace == restriction.namespace
            and restriction.selector.items() <= pod.labels.items()
        ):
            for ports in listed:
                if not isinstance(ports, NamedPort):
                    by_ports.setdefault(ports, []).append(number)
                elif port := pod.ports.get(ports):
                    by_ports.setdefault(Ports(ports.protocol, port, port), []).append(number)
    for ports, numbers in by_ports.items():
        yield Limit(sources, AddressSet.of(numbers), ports, restriction.origin)


def narrowed(ingress: Direction, every: Sequence[Limit]) -> Direction:
    """Return rules that allow what `ingress` allows, unless one of the limits denies it.

    All limits of a pod are combined first. Applied in turn, each could double the permits.
    """
    by_pod: dict[int, list[int]] = {}
    for index, limit in enumerate(every):
        for first, end in limit.destinations.ranges():
            for number in range(first, end):
                by_pod.setdefault(number, []).append(index)
    groups: dict[tuple[int, ...], list[int]] = {}
    for number, indexes in by_pod.items():
        groups.setdefault(tuple(indexes), []).append(number)
    limited = AddressSet.of(by_pod)
    given = [*ingress.permits, Permit(EVERYTHING, limited - ingress.isolated, Ports())]
    permits = [one._replace(destinations=one.destinations - limited) for one in given]
    for group, numbers in groups.items():
        pods, openings = AddressSet.of(numbers), list(_openings([every[at] for at in group]))
        for permit in given:
            if inside := permit.destinations & pods:
                permits += _parts(permit._replace(destinations=inside), openings)
    kept = tuple(one for one in permits if one.sources and one.destinations)
    return Direction(ingress.isolated | limited, kept)


def _openings(own: Sequence[Limit]) -> Iterator[tuple[Ports, AddressSet]]:
    """Yield ranges of ports, each with the callers that all of a pod's limits allow there."""
    yield Ports(), reduce(operator.and_, (limit.sources for limit in own))
    for protocol in _PROTOCOLS:
        applying = [limit for limit in own if limit.ports.protocol in ("", protocol)]
        ends = (end for limit in applying for end in (limit.ports.first, limit.ports.last + 1))
        cuts = sorted({0, PORT_MAX + 1, *ends})
        allowed = [EVERYTHING] * (len(cuts) - 1)
        for sources, _, ports, _ in applying:
            for at in range(bisect_left(cuts, ports.first), bisect_left(cuts, ports.last + 1)):
                allowed[at] &= sources
        for (first, end), sources in zip(pairwise(cuts), allowed, strict=True):
            yield Ports(protocol, first, end - 1), sources


def _parts(permit: Permit, openings: Sequence[tuple[Ports, AddressSet]]) -> Iterator[Permit]:
    (_, always), *ranges = openings
    yield permit._replace(sources=permit.sources & always)
    if others := permit.sources - always:
        own = permit.ports
        for (protocol, first, last), sources in ranges:
            if own.protocol in ("", protocol) and first <= own.last and own.first <= last:
                ports = Ports(protocol, max(first, own.first), min(last, own.last))
                yield permit._replace(sources=others & sources, ports=ports)
