"""Keeps a node's routing table up to date in steps of a bounded size. Pure.

A Service costs its ports times its pods and addresses, which is far more than its own size. So a
large one is built over several steps, and its ports keep their former routes until their turn.
"""

from collections import deque
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from itertools import chain

from podling.proxy.services import endpoints, routing_table
from podling.proxy.services.routing_table import (
    NodeNetworks,
    PortEndpoints,
    ProxyNode,
    Service,
    ServicePort,
    Slices,
    Table,
)

FRONTENDS_MAX = 32_768
"""The most pairs of a port and an address that one Service has routes for."""
PAIRS_MAX = 1_000_000
"""The most pairs of a port and an endpoint that one Service has routes for."""
STEP, OWN_STEP = 30_000, 1000
"""The endpoints that one step gives to routes in all, and those that each Service gets anyway."""
_FRONTEND = 20
"""A frontend costs about as much as this many endpoints."""


@dataclass(slots=True)
class _Built:
    inputs: tuple[Service, list[PortEndpoints], NodeNetworks]
    behind: dict[tuple[str, str], list[PortEndpoints]] = field(default_factory=dict)
    tables: dict[ServicePort, Table] = field(default_factory=dict)
    stale: deque[tuple[ServicePort, int]] = field(default_factory=deque)
    """The ports whose routes are still to be built, each with its cost."""
    addresses: frozenset[str] = frozenset()
    mismatch: str = ""
    """The message about a slice whose protocol is not that of the Service, if there is one."""


class TableBuilder:
    """Builds one node's routing tables, and reuses the routes of Services that have not changed."""

    def __init__(self, node: ProxyNode) -> None:
        self._node = node
        self._built: dict[str, _Built] = {}
        self.is_complete = True
        """Whether the latest step has left nothing to do."""

    def build(self, services: Iterable[Service], slices: Slices, nodes: NodeNetworks) -> Table:
        """Return the complete table, however long that takes."""
        services = list(services)
        while True:
            table = self.step(services, slices, nodes)
            if self.is_complete:
                return table

    def step(self, services: Iterable[Service], slices: Slices, nodes: NodeNetworks) -> Table:
        """Return a table that is nearer to the complete one."""
        before, self._built = self._built, {}
        left, self.is_complete = STEP, True
        for service in services:
            built, behind = before.get(service.key), slices.get(service.key, [])
            is_located = nodes and routing_table.needs_nodes([service], {"": behind}, self._node)
            inputs = service, behind, nodes if is_located else {}
            if built is None or built.inputs != inputs:
                built = _planned(_Built(inputs), built or _Built(inputs))
            built.inputs = inputs  # The next comparison then finds the very same objects.
            if built.stale:
                left -= self._advance(built, max(left, OWN_STEP))
                self.is_complete &= not built.stale
            self._built[service.key] = built
        return routing_table.merge(
            chain.from_iterable(each.tables.values() for each in self._built.values())
        )

    def addresses(self) -> Mapping[str, frozenset[str]]:
        """Return at least the addresses that the slices have given to each Service's routes."""
        return {key: built.addresses for key, built in self._built.items()}

    def left_out(self) -> dict[str, str]:
        """Return a message for each Service that is beyond the limits."""
        return {
            key: f"only the first {len(built.tables)} of the Service's {count} ports are served: "
            f"its ports times its endpoints may be at most {PAIRS_MAX:,}, and its ports times its "
            f"addresses at most {FRONTENDS_MAX:,}"
            for key, built in self._built.items()
            if len(built.tables) < (count := len(built.inputs[0].ports))
        }

    def mismatches(self) -> dict[str, str]:
        """Return a message for each Service that ignores a slice because of its protocol."""
        return {key: built.mismatch for key, built in self._built.items() if built.mismatch}

    def _advance(self, built: _Built, allowed: int) -> int:
        service, behind, nodes = built.inputs
        spent = 0
        while built.stale and spent < allowed:
            port, cost = built.stale.popleft()
            slices = {service.key: built.behind.get((port.name, port.protocol), [])}
            alone = service._replace(ports=(port,))
            built.tables[port] = routing_table.build([alone], slices, self._node, nodes)
            spent += cost
        if not built.stale:
            built.addresses, built.behind = _addresses(behind), {}
        return spent


def _planned(built: _Built, former: _Built) -> _Built:
    service, behind, nodes = built.inputs
    for one in behind:
        built.behind.setdefault((one.port, one.protocol), []).append(one)
    addresses = sum(
        map(len, (service.cluster_ips, service.external_ips, service.load_balancer_ips))
    )
    costs: dict[ServicePort, int] = {}
    frontends = pairs = 0
    for port in service.ports:
        found = built.behind.get((port.name, port.protocol), ())
        own_pairs = sum(len(one.ready) + len(one.draining) for one in found)
        own_frontends = addresses + bool(port.node_port)
        if service.local or any(one.hints for one in found):
            own_pairs *= own_frontends  # Each frontend has its own choice of endpoints.
        frontends, pairs = frontends + own_frontends, pairs + own_pairs
        if frontends > FRONTENDS_MAX or pairs > PAIRS_MAX:
            break
        built.tables[port] = former.tables.get(port, {})
        costs[port] = (own_pairs + _FRONTEND * own_frontends) * (1 + len(nodes))
    # Those that have waited go first, so that constant changes keep no port from its turn.
    waiting = {port: costs[port] for port, _ in former.stale if port in costs}
    built.stale.extend((waiting | costs).items())
    built.addresses = former.addresses | _addresses(behind) if costs else frozenset()
    built.mismatch = _mismatch(service, behind)
    return built


def _mismatch(service: Service, behind: list[PortEndpoints]) -> str:
    protocols = {port.name: port.protocol for port in service.ports}
    for one in behind:
        wanted = protocols.get(one.port, one.protocol)
        if wanted != one.protocol and not one.follows_selector:
            port = f'the port "{one.port}"' if one.port else "the port"
            return (
                f"{port} is {wanted} in the Service but {one.protocol} in one of its "
                "EndpointSlices, so that slice gets no traffic for this port: "
                f"set `protocol: {wanted}` in the slice"
            )
    return ""


def _addresses(behind: list[PortEndpoints]) -> frozenset[str]:
    ready, draining = (one.ready for one in behind), (one.draining for one in behind)
    return frozenset(endpoints.by_address(chain(ready, draining)))
