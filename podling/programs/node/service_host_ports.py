"""Serves the host ports of Services on one node of each machine, as `host_port_plan` decides.

The sockets are never shared, so the kernel refuses a port that another program has. They stay
open while a Service has no endpoints, so that nobody takes the port during a release.
"""

import asyncio
import contextlib
import errno
import socket
from collections.abc import Callable, Iterator
from concurrent.futures import Executor
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network
from typing import NamedTuple

from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.sockets import addresses
from podling.aiokit.sockets.kept_listeners import Keeper
from podling.cluster.config import optional_parts, published_ports
from podling.cluster.state.cluster_file import Cluster
from podling.kube import kinds
from podling.kube.control.event_recorder import WARNING
from podling.kube.objects import meta
from podling.node.network.kernel import machine_sockets
from podling.node.runtime.shim.sockets import pod_addresses
from podling.proxy.ingress import names as ingress_names
from podling.proxy.readings import Readings
from podling.proxy.routes.node_context import NodeContext
from podling.proxy.services import host_port_plan
from podling.proxy.services.balancer import Balancer
from podling.proxy.services.host_port_plan import IPV6_LOCALHOST, LOCALHOST, Machine, Plan, Wish
from podling.proxy.services.listeners import Callers, ProxySockets
from podling.proxy.services.routing_table import Frontend, Route
from podling.proxy.services.service_proxy import ServiceProxy
from podling.traffic.ports.low_ports import is_cluster_loopback, listening_port
from podling.traffic.relay.destinations import Outbound
from podling.traffic.relay.relays import Relays, Serving

REASON = "HostPortNotServed"
RETRY_SECONDS = 2.0
"""The interval at which taken ports are tried again, and the machine's addresses are read."""


@dataclass(frozen=True, slots=True)
class HostPortParts:
    """What the host ports share with the rest of their node."""

    cluster: Cluster
    context: NodeContext
    proxy: ServiceProxy
    callers: Callers
    sockets: ProxySockets
    keeper: Keeper
    machine: Executor
    """A thread in the machine's network, which a private network without root has left."""
    outcomes: dict[str, dict[str, str]]
    """Is kept up to date, for `Observations.host_ports`."""


class _Listener(NamedTuple):
    wish: Wish
    balancer: Balancer
    serving: Serving
    listening: socket.socket


class ServiceHostPorts:
    """The component that relays from host ports to the endpoints of their Services."""

    name = "service-host-ports"

    def __init__(self, parts: HostPortParts) -> None:
        self._parts = parts
        self._services = parts.context.informers.informer(kinds.SERVICE)
        self._namespaces = parts.context.informers.informer(kinds.NAMESPACE)
        self._wishes = Readings(self._services, host_port_plan.read_wishes)
        self._open: dict[Frontend, _Listener] = {}
        self._changed = asyncio.Event()
        self._relays = Relays(self.name)
        parts.callers.relays.append(self._relays)
        self._tasks = TaskSet(self.name, parts.context.on_death)

    async def start(self) -> None:
        self._parts.proxy.on_table = self._reroute
        self._namespaces.subscribe(lambda _: self._changed.set())
        self._tasks.spawn(self._follow(), name="follow")

    async def stop(self) -> None:
        await self._tasks.close()
        while self._open:
            self._open.popitem()[1].serving.close()
        await self._relays.close()

    def _reroute(self) -> None:
        for listener in self._open.values():
            listener.balancer.route = self._route(listener.wish)
        self._changed.set()

    def _route(self, wish: Wish) -> Route:
        found = self._parts.proxy.table.get(wish.target) if wish.target else None
        return found if found and found.service == wish.service else Route(wish.service, "", (), ())

    async def _follow(self) -> None:
        await self._namespaces.wait_synced()
        if self._parts.callers.ready is not None:
            await self._parts.callers.ready.wait()
        while True:
            self._changed.clear()
            wishes = [wish for each in self._wishes.current() for wish in each]
            if self._parts.proxy.table and (wishes or self._parts.outcomes):
                await self._apply(await self._plan(wishes))
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(RETRY_SECONDS if wishes else None):
                    await self._changed.wait()

    async def _plan(self, wishes: list[Wish]) -> Plan:
        cluster = self._parts.cluster
        inside = [*self._parts.context.node.reserved_networks, IPv4Network(cluster.network)]
        inside += [IPv4Network(cluster.load_balancer_pool)] if cluster.load_balancer_pool else []
        own = [
            each
            for each in await self._on_machine(machine_sockets.own_addresses)
            if not (is_cluster_loopback(each) or any(IPv4Address(each) in one for one in inside))
        ]
        ports = {wish.port.port for wish in wishes}
        routes = self._parts.proxy.table.items()
        reserved = {at: f"the Service {e.service}" for at, e in routes if at.port in ports}
        spaces = {meta.split_key(wish.service)[0] for wish in wishes}
        labels = {name: self._namespaces.labels(name) for name in spaces}
        by_name = pod_addresses.machine_address(IPv4Network(cluster.network)[0])
        for_pods = str(by_name) if by_name.is_loopback else ""
        machine = Machine(own, reserved | dict(self._reserved()), for_pods)
        return host_port_plan.plan(wishes, machine, labels)

    def _reserved(self) -> Iterator[tuple[Frontend, str]]:
        """Yield the places of Podling's own servers, some of which listen only when needed."""
        cluster, node = self._parts.cluster, self._parts.context.node
        for port in node.reserved_ports:
            for protocol in addresses.SOCKET_TYPES:
                yield Frontend(node.address, port, protocol), "Podling itself"
        for each in published_ports.parse(cluster.publish):
            at = Frontend(each.address, listening_port(each.port), each.protocol)
            yield at, "`podling up --publish`"
            if each.address == host_port_plan.ANY:
                yield at._replace(address=node.address), "`podling up --publish`"
        if optional_parts.INGRESS not in optional_parts.parse(cluster.disable):
            for port in cluster.local_ingress_ports:
                yield Frontend(LOCALHOST, port), "Podling's Ingress"
        if node.own_machine and self._services.labels(ingress_names.ENTRANCE) is not None:
            for port in (ingress_names.HTTP, ingress_names.HTTPS):
                yield Frontend(node.address, listening_port(port)), "Podling's Ingress"

    async def _apply(self, plan: Plan) -> None:
        wanted = {at: wish for wish, places in plan.places.items() for at in places}
        for at, listener in list(self._open.items()):
            if at not in wanted:
                self._close(at)
            elif listener.wish != wanted[at]:
                listener.balancer.route = self._route(wanted[at])
                self._open[at] = listener._replace(wish=wanted[at])
        problems = dict(plan.refusals)
        for wish, places in plan.places.items():
            problems[wish] = await self._serve(wish, [at for at in places if at not in self._open])
        self._report(problems)

    def _close(self, at: Frontend) -> None:
        listener = self._open.pop(at)
        self._parts.keeper.forget(listener.listening)
        listener.serving.close()

    async def _serve(self, wish: Wish, places: list[Frontend]) -> str:
        """Listen at all of the places and return "", or at none and return the reason."""
        keeper, bound = self._parts.keeper, {}
        with contextlib.ExitStack() as undo:
            for at in places:
                await keeper.reclaim(*at)
                try:
                    bound[at] = undo.enter_context(await self._on_machine(addresses.listen, *at))
                    undo.callback(keeper.forget, bound[at])
                except OSError as error:
                    if at.address != IPV6_LOCALHOST or error.errno == errno.EADDRINUSE:
                        return await self._explain(at, error)
            undo.pop_all()
        for at, listener in bound.items():
            await keeper.keep(listener)
            self._open[at] = await self._relay(wish, listener)
        return ""

    async def _explain(self, at: Frontend, error: OSError) -> str:
        if error.errno == errno.EADDRINUSE:
            return f"{await self._on_machine(machine_sockets.holder, *at)} has it"
        if isinstance(error, PermissionError):
            return "an ordinary user may not bind it"
        return str(error.strerror)

    async def _relay(self, wish: Wish, listener: socket.socket) -> _Listener:
        callers, sockets = self._parts.callers, self._parts.sockets
        balancer = Balancer(
            self._route(wish),
            sockets.affinities,
            wish.port.protocol,
            callers.guard,
            callers.traffic,
            failover=callers.failover,
            failures=callers.failures,
        )
        # As at a node port, the pod sees an address of the node in place of the client's.
        outbound = Outbound(lambda *_: None, sockets.ports, callers.links, balancer.failed, True)
        serving = await self._relays.serve(listener, balancer, outbound)
        balancer.route = self._route(wish)
        return _Listener(wish, balancer, serving, listener)

    def _report(self, problems: dict[Wish, str]) -> None:
        outcomes, context = self._parts.outcomes, self._parts.context
        said = dict(outcomes)
        outcomes.clear()
        where = f" on {context.node.name}" if context.node.own_machine else ""
        for wish, problem in problems.items():
            if (service := self._services.view(wish.service)) is None:
                continue
            uid, port = meta.uid(service), str(wish.port)
            text = problem and f"The host port {port} is not served{where}, because {problem}."
            outcomes.setdefault(uid, {})[port] = text
            if text and text != said.get(uid, {}).get(port):
                context.events.event(service, WARNING, REASON, text)

    async def _on_machine[T](self, function: Callable[..., T], *arguments: object) -> T:
        loop = asyncio.get_running_loop()
        return await loop.run_in_executor(self._parts.machine, function, *arguments)
