"""The HTTP proxy of one node, which serves the sites that its owners publish."""

import asyncio
import contextlib
import logging
import socket
from collections.abc import Mapping
from dataclasses import dataclass

from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.sockets import addresses
from podling.aiokit.timing.clock import WallClock
from podling.kube import kinds
from podling.kube.control.event_recorder import WARNING
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.proxy.guard import INGRESS_PROXY, Guard
from podling.proxy.http_core import counting
from podling.proxy.http_core.balancing import Address, Balancers
from podling.proxy.http_core.forwarding import Forwarding
from podling.proxy.http_core.local_names import Insiders
from podling.proxy.http_core.metrics import RequestMetrics
from podling.proxy.http_core.pools import Pools
from podling.proxy.http_core.servers import Port, Servers
from podling.proxy.http_core.table import Site
from podling.proxy.routes.backends import Backends
from podling.proxy.routes.external_names import ExternalNames, is_host, look_up
from podling.proxy.routes.failing_pods import FailingPods
from podling.proxy.routes.https_pods import HttpsPods
from podling.proxy.routes.node_context import NodeContext
from podling.proxy.routes.settling import Settling
from podling.proxy.services.listeners import ProxySockets, listening_place, separate
from podling.proxy.services.routing_table import Frontend
from podling.traffic.ports.low_ports import is_cluster_loopback
from podling.traffic.relay.destinations import real_address
from podling.traffic.relay.tcp import connected

log = logging.getLogger(__name__)

RETRY_SECONDS = 2.0
"""Seconds before retrying a port that was in use."""


@dataclass(frozen=True, slots=True)
class Published:
    """A site, and the object that gets an Event if its port cannot be opened."""

    site: Site
    source: Object
    optional: bool = False
    """Whether no Event is due if the port cannot be opened, as on a machine without IPv6."""


class NodeProxy:
    """The component that listens for the published sites. Of two owners, the first gets a port."""

    name = "http-proxy"

    def __init__(
        self,
        context: NodeContext,
        sockets: ProxySockets,
        guard: Guard,
        clock: WallClock,
        external: ExternalNames | None = None,
    ) -> None:
        self._context = context
        self._sockets = sockets
        self._services = context.informers.informer(kinds.SERVICE)
        self._backends = Backends(context.node, context.informers, self._service_changed, external)
        self.forwarding = Forwarding(
            Balancers(self._backends.resolve),
            Pools(self._dial, context.origin.links),
            clock,
            context.rng,
            allows=lambda _, endpoint: (
                is_host(endpoint[0]) or guard.allows(INGRESS_PROXY, endpoint, "TCP")
            ),
            failover=context.failover,
        )
        self.metrics = RequestMetrics("podling_http", ["route"], lambda one: (one.route,))
        self.forwarding.observers.append(self.metrics.observe)
        failing = FailingPods(context, self._backends, self.forwarding.loop.time)
        self.forwarding.observers.append(failing.observe)
        counting.count(self.forwarding, context.traffic)
        on_full = context.on_full("the proxy of Ingresses and Gateways")
        networks = *context.node.reserved_networks, *context.own_networks
        self._servers = Servers(
            self.forwarding,
            context.trusted_proxies,
            insiders=Insiders(networks, context.machines),
            on_full=on_full,
        )
        context.on_lost_contact.append(self._servers.drain)
        self._published: dict[str, Mapping[Frontend, Published]] = {}
        self._ports: dict[Frontend, tuple[Port, Frontend]] = {}
        """Each open port, with the address at which it really listens."""
        self._reported: set[Frontend] = set()
        self._retry: asyncio.TimerHandle | None = None
        self._pruned_at = 0
        self._settling = Settling(self._apply)
        self._tasks = TaskSet(self.name, context.on_death)
        https = HttpsPods(context.events, self._backends.pods, self._dial, self._tasks)
        self.forwarding.observers.append(https.observe)

    def publish(self, owner: str, sites: Mapping[Frontend, Published]) -> None:
        """Replace all sites of `owner`. Without root, a port below 1024 is opened 10000 higher."""
        self._published[owner] = sites
        self._settling.changed()

    async def start(self) -> None:
        self._tasks.spawn(self._follow(), name="follow")

    async def stop(self) -> None:
        await self._tasks.close()
        if self._retry is not None:
            self._retry.cancel()
        while self._ports:
            self._ports.popitem()[1][0].close()
        await self._servers.close()

    async def _follow(self) -> None:
        await self._backends.wait_synced()
        for key in filter(self._backends.is_replacing, self._services.keys()):
            self._service_changed(key)
        await self._settling.run()

    async def _apply(self) -> None:
        owners = reversed(self._published.values())
        wanted = {frontend: one for sites in owners for frontend, one in sites.items()}
        self._reported &= wanted.keys()
        for frontend in wanted.keys() & self._ports.keys():
            self._ports[frontend][0].replace(wanted[frontend].site)
        for frontend in self._ports.keys() - wanted.keys():
            port, at = self._ports.pop(frontend)
            port.close()
            await self._sockets.release(at)
        separate(wanted, wanted.keys() - self._ports.keys())
        for frontend in wanted.keys() - self._ports.keys():
            await self._open(frontend, wanted[frontend])
        if self._retry is not None:
            self._retry.cancel()
        if len(self._ports) < len(wanted):
            self._retry = asyncio.get_running_loop().call_later(
                RETRY_SECONDS, self._settling.changed
            )
        self._prune_metrics()

    async def _open(self, frontend: Frontend, published: Published) -> None:
        at = listening_place(frontend)
        try:
            listener = await self._sockets.listen(at)
        except OSError as error:
            if frontend not in self._reported and not published.optional:
                self._reported.add(frontend)
                text = f"cannot listen on {at}: {error.strerror}"
                log.warning("%s: %s", meta.key(published.source), text)
                self._context.events.event(published.source, WARNING, "ListenFailed", text)
        else:
            self._ports[frontend] = self._servers.serve(listener, published.site), at

    def _prune_metrics(self) -> None:
        """Forget the routes that are gone, whenever the number of series has doubled."""
        if len(self.metrics) > 2 * self._pruned_at:
            listeners = (one for port, _ in self._ports.values() for one in port.site.listeners)
            lists = (rules for listener in listeners for rules in listener.hosts.values())
            self.metrics.keep_only({"", *(rule.name for rules in lists for rule in rules)})
            self._pruned_at = len(self.metrics)

    def _service_changed(self, key: str) -> None:
        exists = bool(self._services.resource_version(key))
        self.forwarding.balancers.changed(key, exists=exists)
        self.forwarding.holds.changed(
            key,
            is_replacing=exists and self._backends.is_replacing(key),
            is_settled=lambda: not exists or self._backends.has_ready(key),
        )

    async def _dial(self, endpoint: Address) -> socket.socket:
        host, port = endpoint
        if not is_host(host):
            return await self._connect(endpoint)
        candidates = await look_up(host, self._context.node)
        for address in candidates[:-1]:
            with contextlib.suppress(OSError):
                return await self._connect((address, port))
        return await self._connect((candidates[-1], port))

    async def _connect(self, endpoint: Address) -> socket.socket:
        host, port = real_address(endpoint, "TCP", self._sockets.ports)
        opened = socket.socket(addresses.family_of(host))
        # On loopback, the source would otherwise be 127.0.0.1, which servers trust.
        if is_cluster_loopback(host) or self._context.origin.source(host):
            addresses.bind_source(opened, self._context.node.address)
        return await connected(opened, (host, port))
