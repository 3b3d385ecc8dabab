"""Connects the proxy to the API: each change of a Service or its EndpointSlices rebuilds the routes
of that Service.
"""

import asyncio
import contextlib
import logging
import resource
from collections.abc import Callable, Collection
from functools import partial
from ipaddress import ip_network
from typing import TYPE_CHECKING

from podling.aiokit.concurrency.tasks import OnDeath, TaskSet
from podling.aiokit.sockets import addresses
from podling.kube import kinds
from podling.kube.control.event_recorder import EventRecorder
from podling.kube.control.informer import Informer, InformerFactory
from podling.proxy.readings import Readings
from podling.proxy.services import all_ports, routing_table
from podling.proxy.services.health_checks import HealthChecks
from podling.proxy.services.listeners import (
    PORT_MOVED,
    PRIVILEGED_PORT,
    Callers,
    Listeners,
    ProxySockets,
    with_sockets,
)
from podling.proxy.services.metrics import ProxyMetrics
from podling.proxy.services.port_budget import PortBudget
from podling.proxy.services.routing_table import Frontend, NodeNetworks, ProxyNode, Table
from podling.proxy.services.table_builder import TableBuilder as TableBuilder
from podling.proxy.services.unsafe_addresses import without_unsafe

if TYPE_CHECKING:
    from podling.proxy.services.survivors import Survivors

log = logging.getLogger(__name__)


SETTLE_SECONDS = 0.002
"""Seconds to wait for further changes before rebuilding the table."""
PACE, REST_MAX = 0.0002, 1.0
"""Further seconds to wait per Service, and the maximum wait. A larger table is rebuilt less often,
so that the cost of a burst of changes is proportional to its length.
"""
RETRY_SECONDS = 2.0
"""Seconds before retrying a port that was in use."""
NODES_SECONDS, USUAL_NODES = 2.0, 3
"""How long to wait for the number of the machine's nodes, and what to assume after that."""


class ServiceProxy:
    """The component that listens on the addresses of all Services and balances their
    connections.
    """

    name = "service-proxy"

    def __init__(
        self,
        node: ProxyNode,
        informers: InformerFactory,
        sockets: ProxySockets,
        events: EventRecorder,
        on_death: OnDeath | None = None,
        callers: Callers | None = None,
        metrics: ProxyMetrics | None = None,
        *,
        open_files: int = 0,
    ) -> None:
        """`open_files` takes the place of the process's limit."""
        self.table: Table = {}
        self.on_table: Callable[[], None] = lambda: None
        """Is called whenever `table` has been built anew."""
        self._open_files = open_files
        self._survivors: Survivors | None = None
        self._shares_sockets = not node.own_machine and addresses.can_steer()
        self._left_out: dict[str, str] = {}
        self._mismatches: dict[str, str] = {}
        self._metrics = metrics
        self._services: Informer = informers.informer(kinds.SERVICE)
        self._slices: Informer = informers.informer(kinds.ENDPOINT_SLICE)
        self._read_services = Readings(self._services, routing_table.read_service)
        self._read_slices = Readings(self._slices, all_ports.read_slice)
        self._informers = informers
        self._nodes: Informer | None = None
        self._node = node
        self._tables = TableBuilder(node)
        self._events = events
        self._listeners = Listeners(sockets, self._report, callers)
        self._callers = callers or Callers()
        self._health_checks = HealthChecks(node.address, self._report, taken=self._callers.taken)
        self._changed = asyncio.Event()
        self._tasks = TaskSet(self.name, on_death)

    async def start(self) -> None:
        """Start serving in the background, as soon as Services and EndpointSlices are synced."""
        for informer in (self._services, self._slices):
            informer.subscribe(lambda _: self._changed.set())
        if self._metrics:
            self._slices.subscribe(partial(self._metrics.slice_changed, self._slices))
        self._survivors = self._callers.survivors()
        if self._survivors:
            self._tasks.spawn(self._survivors.follow(self._changed.set), name="survivors")
        self._tasks.spawn(self._follow(), name="follow")

    async def stop(self) -> None:
        await self._tasks.close()
        await self._health_checks.apply({})
        await self._listeners.close()

    def unserved(self) -> dict[str, str]:
        """Return for each Service why some of its ports are not served now."""
        return self._listeners.unopened() | self._left_out

    async def _follow(self) -> None:
        await self._services.wait_synced()
        await self._slices.wait_synced()
        if self._survivors:
            await self._survivors.wait_for_pods()
        while True:
            self._changed.clear()
            with self._metrics.syncing() if self._metrics else contextlib.nullcontext():
                complete = await self._apply()
            if not self._tables.is_complete:
                self._changed.set()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(None if complete else RETRY_SECONDS):
                    await self._changed.wait()
            await asyncio.sleep(max(SETTLE_SECONDS, min(PACE * len(self._services), REST_MAX)))

    async def _apply(self) -> bool:
        slices = routing_table.by_service(self._read_slices.current())
        if self._survivors:
            slices = self._survivors.restored(slices, self._slices)
        services = [all_ports.widened(each, slices) for each in self._read_services.current()]
        located = routing_table.needs_nodes(services, slices, self._node)
        nodes = await self._node_networks() if located else {}
        table = self._tables.step(services, slices, nodes)
        said, self._mismatches = self._mismatches, self._tables.mismatches()
        for key, text in self._mismatches.items() - said.items():
            self._report(key, "ProtocolMismatch", text)
        table = without_unsafe(table, self._node, self._tables.addresses())
        plain = self.table = table
        self.on_table()
        kept_open: Collection[Frontend] = ()
        if (interceptor := self._callers.interceptor) is not None:
            kept_open = await interceptor.prepare(table, self._changed.set)
            plain = {at: each for at, each in table.items() if not interceptor.takes(each.service)}
        self._callers.offload(plain)
        table = await self._affordable(table, kept_open)
        listening = await self._listeners.apply(table, kept_open, self._changed.is_set)
        checks = routing_table.health_checks(services, slices, self._node.name)
        return await self._health_checks.apply(checks) and listening

    async def _affordable(self, table: Table, kept_open: Collection[Frontend]) -> Table:
        """Return the table without the frontends for which there are too few open files."""
        budget = PortBudget(self._open_files or resource.getrlimit(resource.RLIMIT_NOFILE)[0])
        wanted = with_sockets(table, kept_open)
        if self._shares_sockets and not budget.is_ample(len(wanted)):
            budget = PortBudget(budget.open_files, await self._sharing(), self._node.address)
        beyond = budget.beyond(wanted)
        if self._tables.is_complete:
            said, self._left_out = self._left_out, self._tables.left_out()
            self._left_out |= {key: budget.explain(each) for key, each in beyond.items()}
            for key, text in self._left_out.items() - said.items():
                self._report(key, "PortsNotServed", text)
        left_out = {frontend for each in beyond.values() for frontend in each}
        return {at: each for at, each in table.items() if at not in left_out} if beyond else table

    async def _sharing(self) -> int:
        """Return the number of this machine's nodes, whose addresses differ in the last byte."""
        is_new, nodes = self._nodes is None, self._watched_nodes()
        with contextlib.suppress(TimeoutError):  # Services must also work without the API.
            async with asyncio.timeout(NODES_SECONDS if is_new else 0):
                await nodes.wait_synced()
        near = ip_network((self._node.address, 24), strict=False)
        found = sum(
            any(each.network_address in near and each.num_addresses == 1 for each in place.networks)
            for _, place in nodes.read(routing_table.read_node)
        )
        return found or USUAL_NODES

    async def _node_networks(self) -> NodeNetworks:
        """Return each node's location."""
        await self._watched_nodes().wait_synced()
        return dict(self._watched_nodes().read(routing_table.read_node))

    def _watched_nodes(self) -> Informer:
        """Nodes are watched only once they are needed."""
        if self._nodes is None:
            self._nodes = self._informers.informer(kinds.NODE, label_selector="!podling.io/hollow")
            self._nodes.subscribe(lambda _: self._changed.set())
        return self._nodes

    def _report(self, key: str, reason: str, text: str) -> None:
        # Inside the cluster, such a Service works as usual.
        expected = reason in (PRIVILEGED_PORT, PORT_MOVED)
        log.log(logging.INFO if expected else logging.WARNING, "service %s: %s", key, text)
        service = self._services.get(key)
        if service is not None:
            self._events.event(service, "Normal" if expected else "Warning", reason, text)
