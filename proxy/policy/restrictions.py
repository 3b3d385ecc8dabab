"""Closes ports of pods to all but some callers, whatever the NetworkPolicies allow. Pure.

This is how the callers' rules of the mesh hold at the pods' own addresses.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple

from podling.aiokit.address_sets import EVERYTHING, AddressSet
from podling.aiokit.packet_rules import Call, Direction, Permit, Ports
from podling.proxy.pods import Pod
from podling.proxy.policy.policies import NamedPort
from podling.proxy.policy.topology import INGRESS_PROXY, Topology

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
    for number, pod in real.items():
        if (
            pod.namespace == restriction.namespace
            and restriction.selector.items() <= pod.labels.items()
        ):
            for ports in restriction.ports:
                if not isinstance(ports, NamedPort):
                    by_ports.setdefault(ports, []).append(number)
                elif port := pod.ports.get(ports):
                    by_ports.setdefault(Ports(ports.protocol, port, port), []).append(number)
    for ports, numbers in by_ports.items():
        yield Limit(sources, AddressSet.of(numbers), ports, restriction.origin)


def narrowed(ingress: Direction, limit: Limit) -> Direction:
    """Return rules that allow what `ingress` allows, unless `limit` denies it."""
    permits = list(ingress.permits)
    if unisolated := limit.destinations - ingress.isolated:
        permits.append(Permit(EVERYTHING, unisolated, Ports()))
    kept = (part for permit in permits for part in _parts(permit, limit))
    return Direction(
        ingress.isolated | limit.destinations,
        tuple(part for part in kept if part.sources and part.destinations),
    )


def _parts(permit: Permit, limit: Limit) -> Iterator[Permit]:
    inside, others = (
        permit.destinations & limit.destinations,
        list(_without(permit.ports, limit.ports)),
    )
    if not inside or others == [permit.ports] or not permit.sources - limit.sources:
        yield permit
        return
    yield permit._replace(destinations=permit.destinations - inside)
    yield permit._replace(sources=permit.sources & limit.sources, destinations=inside)
    yield from (permit._replace(destinations=inside, ports=ports) for ports in others)


def _without(ports: Ports, closed: Ports) -> Iterator[Ports]:
    for protocol in (ports.protocol,) if ports.protocol else _PROTOCOLS:
        if closed.protocol not in ("", protocol):
            yield ports._replace(protocol=protocol)
            continue
        if ports.first < closed.first:
            yield Ports(protocol, ports.first, min(ports.last, closed.first - 1))
        if ports.last > closed.last:
            yield Ports(protocol, max(ports.first, closed.last + 1), ports.last)
