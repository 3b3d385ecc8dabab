"""Opens and closes listening sockets to match the routing table.

A frontend without endpoints has no socket, so its clients are refused, as with kube-proxy: `until
nc -z db 5432` waits for the database, not for the proxy. If only clients outside the cluster have
no endpoints, their packets are dropped, so that a load balancer's check fails.
"""

import asyncio
import errno
import socket
from collections import Counter
from collections.abc import AsyncIterator, Callable, Collection, Iterable
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Protocol

from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.sockets import addresses
from podling.kube.replicas.finder import ReplicaFinder
from podling.proxy.failover import Failover, Witness
from podling.proxy.failures import FailureRecords
from podling.proxy.guard import AllowAll, Guard
from podling.proxy.services.api_health import ApiHealth
from podling.proxy.services.balancer import Affinities, Balancer
from podling.proxy.services.interception import Arrival, Interceptor
from podling.proxy.services.routing_table import API_SERVICE, DNS_SERVICE, Frontend, Route, Table
from podling.proxy.traffic import TrafficCounts
from podling.traffic.links import INTACT, Links
from podling.traffic.ports import full_ports
from podling.traffic.ports.full_ports import FullPorts
from podling.traffic.ports.low_ports import (
    HIGH_PORT_OFFSET,
    PRIVILEGED_BELOW,
    actual_port,
    is_cluster_loopback,
    listening_port,
    moved_port,
    separate_ports,
    separating,
)
from podling.traffic.ports.taken_ports import TakenPorts
from podling.traffic.relay.connection import Connection
from podling.traffic.relay.destinations import Address, OnDial, Outbound, PortMap, SourceSockets
from podling.traffic.relay.relays import Relay, Relays, Serving

if TYPE_CHECKING:
    from podling.proxy.services.survivors import Survivors

PRIVILEGED_PORT = "PrivilegedPort"
"""The reason that is reported when a Service listens on a higher port than its own."""
PORT_MOVED = "PortMoved"
"""The same, if that is because the machine uses the port."""
BATCH = 128
"""The number of ports that are opened or closed before other work gets its turn."""
EVENTS_MAX = 20
"""The most Events with one reason that a Service gets about its ports at one time."""


class ProxySockets(Protocol):
    """The sockets and affinity table that a proxy uses, possibly shared with other nodes on its
    machine.
    """

    affinities: Affinities
    ports: PortMap

    async def listen(self, frontend: Frontend) -> socket.socket:
        """Return a non-blocking listening socket for the frontend. Raises OSError."""

    async def release(self, frontend: Frontend) -> None:
        """Report that this proxy has closed its socket for the frontend."""

    async def keep_internal(self, frontends: Collection[Frontend]) -> None:
        """Name all frontends at which this proxy has no endpoints for external clients."""

    def source_socket(self, kind: int, client: str, endpoint: str) -> socket.socket | None:
        """Return a socket whose connections `endpoint` sees as coming from `client`; None if
        impossible.
        """


@dataclass(frozen=True, slots=True)
class Callers:
    """What a proxy needs to act on behalf of the pods that call it."""

    guard: Guard = field(default_factory=AllowAll)
    failover: Failover = field(default_factory=Failover, kw_only=True)
    ready: asyncio.Event | None = None
    """If given, `guard` can answer only once this is set."""
    pod_sources: SourceSockets = lambda *_: None
    """Makes the sockets from which one pod sees the address of another."""
    interceptor: Interceptor | None = None
    links: Links = INTACT
    traffic: TrafficCounts = field(default_factory=TrafficCounts)
    node_address: str = ""
    """The address of this node's node ports, if it shares its machine with other nodes."""
    offload: Callable[[Table], None] = field(default=lambda _: None, kw_only=True)
    """Is given the routes that the interceptor does not take, before their sockets change."""
    taken: TakenPorts = field(default_factory=TakenPorts, kw_only=True)
    full: FullPorts = field(default_factory=FullPorts, kw_only=True)
    api_finder: ReplicaFinder | None = field(default=None, kw_only=True)
    failures: FailureRecords = field(default_factory=FailureRecords, kw_only=True)
    relays: list[Relays] = field(default_factory=list, kw_only=True)
    """Collects what carries the connections of Services, so that a failover can reset them."""
    survivors: Callable[[], Survivors | None] = field(default=lambda: None, kw_only=True)
    """Is called at the start, and returns the pods of the previous process, if any still run."""


#: Called with the key of a Service, and reason and message of a Warning Event about it.
OnProblem = Callable[[str, str, str], None]


@dataclass(slots=True)
class _Listener:
    balancer: Balancer
    at: Frontend
    serving: Serving
    listening: socket.socket
    checking: asyncio.Task[None] | None = None

    def close(self) -> None:
        self.serving.close()
        if self.checking is not None:
            self.checking.cancel()

    def reroute(self, route: Route) -> None:
        if route is self.balancer.route:
            return
        if route.only_for != self.balancer.route.only_for:
            addresses.accept_only(self.listening, route.only_for)
        self.balancer.route = route


def listening_place(frontend: Frontend) -> Frontend:
    """Return the frontend with the port on which it can really listen."""
    address, port, protocol = frontend
    return frontend._replace(port=moved_port(address, listening_port(port), protocol))


def separate(frontends: Collection[Frontend], new: Collection[Frontend]) -> set[Frontend]:
    """Give the frontends that share an address with a `new` one their own ports; returns them."""
    affected, ports = _neighbors(frontends, new)
    for address, its_ports in ports.items():
        separate_ports(address, its_ports)
    return affected


def with_sockets(table: Table, kept_open: Collection[Frontend]) -> Table:
    """Return the part of the table that needs sockets."""
    return {at: route for at, route in table.items() if route.endpoints or at in kept_open}


def _neighbors(
    frontends: Collection[Frontend], new: Collection[Frontend]
) -> tuple[set[Frontend], dict[str, list[tuple[int, str]]]]:
    ports: dict[str, list[tuple[int, str]]] = {each.address: [] for each in new}
    affected = {each for each in frontends if each.address in ports}
    for each in affected:
        ports[each.address].append((each.port, each.protocol))
    return affected, ports


async def _in_batches[T](items: Iterable[T]) -> AsyncIterator[T]:
    for count, item in enumerate(items, 1):
        yield item
        if count % BATCH == 0:
            await asyncio.sleep(0)


def _has_moved(frontend: Frontend, listener: _Listener) -> bool:
    return listener.at.port != actual_port(*frontend)


def _telling(witness: Witness, service: str, accepted: socket.socket) -> OnDial | None:
    """Return what tells the witness how the endpoint of a new connection has answered."""
    try:
        client = "{}:{}".format(*accepted.getpeername())
    except OSError:  # The client has left.
        return None
    began = witness.now()

    def dialed(endpoint: Address, has_accepted: bool) -> None:
        if has_accepted:
            witness.connected(service, endpoint[0], client)
        else:
            witness.refused(service, endpoint[0], client, began)

    return dialed


class Listeners:
    """The listening sockets of one proxy."""

    def __init__(
        self, sockets: ProxySockets, on_problem: OnProblem, callers: Callers | None = None
    ) -> None:
        self._callers = callers or Callers()
        self._sockets = sockets
        self._on_problem = on_problem
        self._open: dict[Frontend, _Listener] = {}
        self._reported: set[tuple[Frontend, str]] = set()
        self._events: Counter[tuple[str, str]] = Counter()
        self._separated: set[Frontend] = set()
        """The frontends that have been given their own port, and have not failed since."""
        self._failed: dict[Frontend, int] = {}
        """The number of failed attempts to open each frontend."""
        self._errors: dict[Frontend, tuple[str, str]] = {}
        """The Service of each of those, and why its last attempt failed."""
        self._relays = Relays("service-proxy")
        self._callers.relays.append(self._relays)
        self._tasks = TaskSet("service-proxy")

    async def apply(
        self,
        table: Table,
        kept_open: Collection[Frontend] = (),
        is_outdated: Callable[[], bool] = lambda: False,
    ) -> bool:
        """Open, close and reroute listeners to match the table. If it returns False, apply again
        later.

        False means that a socket could not be opened. `kept_open` need no endpoints. Once the
        table `is_outdated`, the ports of large Services are left for the next call.
        """
        if self._callers.ready is not None:
            await self._callers.ready.wait()
        wanted = with_sockets(table, kept_open)
        self._events.clear()
        self._reported = {problem for problem in self._reported if problem[0] in table}
        for frontend, route in table.items():
            if route.problem:
                self._report(frontend, route, "AddressRefused", route.problem)
        affected = await self._separate(table, wanted)
        await self._sockets.keep_internal(
            [at for at, route in wanted.items() if route.for_own_pods]
        )
        obsolete = []
        for frontend, listener in self._open.items():
            is_displaced = listener.at != frontend and (
                listener.at in wanted or (frontend in affected and _has_moved(frontend, listener))
            )
            if frontend in wanted and not is_displaced:
                listener.reroute(wanted[frontend])
            else:
                obsolete.append(frontend)
        # Only what is in the way is closed first, and enough to free a descriptor for each new one.
        missing = wanted.keys() - self._open.keys()
        needed = {each.address for each in missing} | {
            at.address for at in obsolete if at in wanted
        }
        sizes = Counter(each.address for each in obsolete)
        obsolete.sort(key=lambda each: (each.address not in needed, sizes[each.address]))
        first = max(BATCH, len(missing), sum(each.address in needed for each in obsolete))
        await self._close(obsolete[:first], lambda: False)
        await self._open_missing(wanted, is_outdated)
        await self._close(obsolete[first:], is_outdated)
        return self._open.keys() == wanted.keys()

    def unopened(self) -> dict[str, str]:
        """Return for each Service why a port of it could not be opened, even on a retry."""
        lasting = (at for at, count in self._failed.items() if count > 1 and at not in self._open)
        return dict(self._errors[at] for at in lasting if at in self._errors)

    async def close(self) -> None:
        """Close the listeners, and then all open connections."""
        while self._open:
            self._open.popitem()[1].close()
        await self._tasks.close()
        await self._relays.close()

    async def _close(self, frontends: list[Frontend], is_outdated: Callable[[], bool]) -> None:
        async for frontend in _in_batches(frontends):
            if is_outdated():
                return
            listener = self._open.pop(frontend)
            listener.close()
            await self._sockets.release(listener.at)

    async def _separate(self, table: Table, wanted: Table) -> set[Frontend]:
        affected, ports = _neighbors(table, wanted.keys() - self._separated)
        steps = (step for each in ports.items() for step in separating(*each))
        async for _ in _in_batches(steps):
            pass
        self._separated = set(wanted)
        return affected

    async def _open_missing(self, wanted: Table, is_outdated: Callable[[], bool]) -> None:
        """Begin with the smallest Services, and end with what has failed most often."""
        missing = [frontend for frontend in wanted if frontend not in self._open]
        sizes = Counter(wanted[each].service for each in missing)
        self._failed = {each: self._failed.get(each, 0) for each in missing}
        self._errors = {at: each for at, each in self._errors.items() if at in self._failed}
        missing.sort(key=lambda each: (self._failed[each], sizes[wanted[each].service]))
        slow = 0
        async for frontend in _in_batches(missing):
            slow += sizes[wanted[frontend].service] > BATCH or self._failed[frontend] > 0
            if slow > BATCH and is_outdated():
                return
            await self._listen(frontend, wanted)
            if frontend not in self._open:
                self._failed[frontend] += 1
                self._separated.discard(frontend)

    async def _listen(self, frontend: Frontend, wanted: Table, offset: int = 0) -> None:
        route = wanted[frontend]
        port = frontend.port + offset
        at = frontend._replace(port=moved_port(frontend.address, port, frontend.protocol))
        try:
            if at != frontend and at in wanted:
                raise OSError(errno.EADDRINUSE, f"the Service also has its substitute, {at.port}")
            await self._serve(frontend, route, at)
        except OSError as error:
            if isinstance(error, PermissionError) and port < PRIVILEGED_BELOW:
                await self._listen(frontend, wanted, HIGH_PORT_OFFSET)
            else:
                text = f"cannot listen on {frontend}: {error.strerror}"
                self._errors[frontend] = route.service, text
                self._report(frontend, route, "ListenFailed", text)
            return
        if route.service == DNS_SERVICE:  # Every cluster has it, and only pods use it.
            return
        if at.port != port:
            text = f"a program of the machine has used port {port}; outside of pods, use {at}"
            self._report(frontend, route, PORT_MOVED, text)
        elif offset:
            text = f"listening on {frontend} needs root; outside of pods, use {at}"
            self._report(frontend, route, PRIVILEGED_PORT, text)

    async def _serve(self, frontend: Frontend, route: Route, at: Frontend) -> None:
        callers, affinities = self._callers, self._sockets.affinities
        balancer = Balancer(
            route,
            affinities,
            frontend.protocol,
            callers.guard,
            callers.traffic,
            failover=callers.failover,
            failures=callers.failures,
        )
        sources = partial(self._source_socket, frontend, balancer)
        at_node = frontend.address == callers.node_address
        outbound = Outbound(
            sources,
            self._sockets.ports,
            callers.links,
            balancer.failed,
            at_node,
            is_transparent=lambda: not callers.failover.enabled,
        )
        listening = await self._sockets.listen(at)
        addresses.accept_only(listening, route.only_for)
        interceptor = callers.interceptor

        def detour(relay: Relay, accepted: socket.socket, client: str) -> None:
            if (witness := callers.failover.witness) is not None:
                relay = partial(relay, on_dial=_telling(witness, balancer.route.service, accepted))
            if interceptor is not None and interceptor.takes(balancer.route.service):
                interceptor.take(Arrival(accepted, client, frontend, balancer, outbound, relay))
            else:
                relay(accepted, client)

        connections: set[Connection] = set()
        on_full = callers.full.reporter(
            f"Service {route.service}",
            f"{frontend.address}:{frontend.port}",
            self._relays.connections_max,
            lambda text: self._on_problem(balancer.route.service, full_ports.REASON, text),
        )
        serving = await self._relays.serve(
            listening, balancer, outbound, detour, connections, on_full=on_full
        )
        self._open[frontend] = _Listener(balancer, at, serving, listening)
        if route.service == API_SERVICE and callers.api_finder is not None:
            health = ApiHealth(balancer, connections, callers.api_finder)
            self._open[frontend].checking = self._tasks.keep(health.run, name="api-health")

    def _source_socket(
        self, frontend: Frontend, balancer: Balancer, kind: int, client: str, endpoint: str
    ) -> socket.socket | None:
        if addresses.must_hide(client, endpoint):
            return None
        if is_cluster_loopback(client) and is_cluster_loopback(endpoint):
            # Otherwise the pod would seem to be 127.0.0.1, which servers trust.
            return addresses.bind_source(socket.socket(type=kind), client)
        # As with kube-proxy, a node port hides its client unless the traffic policy is Local.
        at_node = frontend.address == self._callers.node_address
        if not at_node and (found := self._callers.pod_sources(kind, client, endpoint)):
            return found
        if not balancer.route.local or client == endpoint:
            return None
        found = self._sockets.source_socket(kind, client, endpoint)
        if found is None and balancer.route.for_client(client).local:
            text = (
                f"endpoint {endpoint} sees the node's address in place of the client's, {client}: "
                "externalTrafficPolicy Local keeps it for pods with a network namespace (as root)"
            )
            self._report(frontend, balancer.route, "SourceAddressNotPreserved", text)
        return found

    def _report(self, frontend: Frontend, route: Route, reason: str, text: str) -> None:
        if (frontend, reason) not in self._reported:
            self._reported.add((frontend, reason))
            self._events[route.service, reason] += 1
            if self._events[route.service, reason] <= EVENTS_MAX:
                self._on_problem(route.service, reason, text)
