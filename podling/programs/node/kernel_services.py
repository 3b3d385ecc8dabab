"""Lets the kernel carry the connections of pods to Services, while they need no failover."""

import asyncio
import contextlib
import logging
import socket
from collections.abc import Callable
from ipaddress import IPv4Address, IPv4Network

from podling.node.network import policy_table
from podling.node.network.kernel import nflog
from podling.node.network.pod_network import BridgeNetwork
from podling.node.network.service_table import Frontend, ServiceTable, Target
from podling.proxy.services.routing_table import API_SERVICE, ProxyNode, Table
from podling.proxy.traffic import CONNECTIONS, FROM, TO, Edge, TrafficCounts

log = logging.getLogger(__name__)


def targets(table: Table, node: ProxyNode, pods: IPv4Network) -> dict[Frontend, Target]:
    """Return the part of the routing table that the kernel can serve to the clients in `pods`."""
    client = str(pods[0])
    found: dict[Frontend, Target] = {}
    for frontend, route in table.items():
        endpoints = route.for_client(client).endpoints
        addresses = [frontend.address, *(each.address for each in endpoints)]
        needs_relay = (
            route.problem
            or route.service == API_SERVICE  # The relay tells the replicas apart in faults.
            or node.dns in endpoints
            or (frontend.address == node.address and not route.local)  # It must hide its client.
            or route.source_ranges
            or any(":" in each or each.startswith("127.") for each in addresses)
        )
        if not needs_relay:
            is_dropped = bool(route.endpoints) and not endpoints
            serving = route.ready + route.draining if frontend.protocol == "UDP" else ()
            found[frontend] = Target(
                route.service, route.port, endpoints, route.affinity_seconds, is_dropped, serving
            )
    return found


class KernelServices:
    """The component that keeps the node's `ServiceTable` in step with its routing table.

    The table of an earlier process stays until this one knows the routes and the pod CIDR. If it is
    not `enabled`, it only deletes that table. The relay listens all the time.
    """

    name = "kernel-services"

    def __init__(
        self,
        node: ProxyNode,
        network: BridgeNetwork,
        traffic: TrafficCounts,
        on_failure: Callable[[str], None],
        *,
        enabled: bool,
    ) -> None:
        self._node = node
        self._network = network
        self._traffic = traffic
        self._on_failure = on_failure
        self._enabled = enabled
        self._routes: Table | None = None
        self._is_suspended = False
        self._table: ServiceTable | None = None
        self._logged: socket.socket | None = None

    async def start(self) -> None:
        self._network.range_watchers.append(self._write)
        self._traffic.on_counting.append(self._begin_counting)

    async def stop(self) -> None:
        self._routes = None
        self._end_counting()
        if self._table is not None:
            self._table.close()

    def follow(self, routes: Table) -> None:
        self._routes = routes
        self._write()

    def suspend(self, is_suspended: bool) -> None:
        """Leave new connections to the relay, or stop doing so. Open connections go on."""
        self._is_suspended = is_suspended
        self._write()

    def _write(self) -> None:
        pods = self._network.range
        if pods is None or self._routes is None:
            return
        try:
            table = self._table_for(pods)
            if self._enabled:
                wanted = targets(self._routes, self._node, pods)
                table.write(wanted, is_suspended=self._is_suspended)
        except OSError as error:
            self._enabled = False
            self._on_failure(
                f"The node {error.strerror}. Until its process restarts, the relay serves all "
                "Services, and accepts a connection even if the endpoint refuses it"
            )
            if self._table is not None:
                with contextlib.suppress(OSError):
                    self._table.delete()

    def _table_for(self, pods: IPv4Network) -> ServiceTable:
        if self._table is None or self._table.pods != pods:
            if self._table is not None:  # Its Node was created again.
                with contextlib.closing(self._table):
                    self._table.delete()
            self._table = ServiceTable(self._network.router, pods)
            if not self._enabled:
                self._table.delete()
        return self._table

    def _begin_counting(self) -> None:
        if self._logged is not None or self._table is None or not self._enabled:
            return
        try:
            with self._network.router.namespace.entered():
                self._logged = nflog.subscribe(self._table.log_group)
        except OSError as error:
            log.warning("the connections of pods are not counted: %s", error)
        else:
            asyncio.get_running_loop().add_reader(self._logged.fileno(), self._count)

    def _count(self) -> None:
        assert self._logged is not None and self._table is not None
        now = asyncio.get_running_loop().time()
        written = self._table.written or {}
        for endpoint, packet in nflog.entries(self._logged):
            if (call := policy_table.read_call(packet)) is None:
                continue
            frontend = str(IPv4Address(call.destination)), call.port, call.protocol
            if (target := written.get(frontend)) is not None:
                for side, other in ((FROM, str(IPv4Address(call.source))), (TO, endpoint)):
                    self._traffic.add(Edge(CONNECTIONS, target.service, side, other), 1, 0, now)
        if not self._traffic.counting:
            self._end_counting()

    def _end_counting(self) -> None:
        if self._logged is not None:
            asyncio.get_running_loop().remove_reader(self._logged.fileno())
            self._logged.close()
            self._logged = None
