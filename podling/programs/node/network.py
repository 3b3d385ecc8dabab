"""Assembles a node's pod network, service proxy, DNS, and links to other machines."""

import logging
import resource
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from ipaddress import IPv4Network
from pathlib import Path
from typing import TYPE_CHECKING

from prometheus_client import CollectorRegistry

from podling.aiokit.concurrency.components import Component
from podling.aiokit.concurrency.on_demand import Lazy, OnDemand
from podling.aiokit.concurrency.tasks import OnDeath
from podling.aiokit.system import ids
from podling.aiokit.timing.clock import WallClock, system_wall_clock
from podling.cluster.config import allowed_clients, optional_parts
from podling.cluster.identity.roster_watch import RosterWatch
from podling.cluster.layout import Layout
from podling.cluster.machines.machine_messages import PATHS_SOCKET
from podling.cluster.machines.roster import Machine
from podling.cluster.network import cluster_network
from podling.cluster.state.cluster_file import Cluster, NodeEntry
from podling.cluster.state.faults import DRILL, LAG
from podling.controls.fault_watch import FaultWatch
from podling.controls.journal import Journal
from podling.controls.lagging_informer import LaggingInformer
from podling.kube import kinds
from podling.kube.control.event_recorder import EventRecorder
from podling.kube.control.informer import InformerFactory
from podling.kube.control.reflector import Source
from podling.kube.objects.compose_annotations import OWN_NAMES
from podling.kube.objects.service_annotations import ALL_PORTS, HOST_PORTS
from podling.launcher.checks.setup_commands import RESTART
from podling.launcher.forking import fork_client
from podling.launcher.forking.kept_sockets import KeptSockets
from podling.launcher.forking.shared_listeners import SharedListeners
from podling.node.cripb.api_pb2 import CONTAINER_RUNNING
from podling.node.listen_records import ListenRecords
from podling.node.network.firewall import DNS_PORT, NODE_DNS_PORT, VXLAN_PORT
from podling.node.network.kernel_services import KernelServices
from podling.node.network.peers.links import Links
from podling.node.network.peers.peer_network import Backend, PeerNetwork
from podling.node.network.peers.routes import Routes
from podling.node.network.peers.tls_link import NodeCredentials
from podling.node.network.peers.tunnels import Tunnels
from podling.node.network.pod_network import BridgeNetwork, LoopbackNetwork
from podling.node.network.route_keeper import RouteKeeper
from podling.node.network.virtual_addresses import LocalRoutes
from podling.node.runtime.cri.runtime_server import RuntimeServer
from podling.node.runtime.shim.process_table import boot_id
from podling.node.runtime.shim.sockets import pod_addresses
from podling.programs.node import annotated_services
from podling.programs.node.api_access import ApiAccess
from podling.programs.node.api_contact import ApiContact
from podling.programs.node.handover import Handover
from podling.programs.node.path_server import PathServer
from podling.programs.node.policies import NodePolicies, WaitForGuard
from podling.programs.node.policy_context import PolicyContext
from podling.proxy.dns.dns_server import DnsConfig, DnsServer
from podling.proxy.dns.upstream import MachineUpstream
from podling.proxy.failover import Failover
from podling.proxy.failures import FailureRecords
from podling.proxy.mesh.names import TUNNEL_PORT
from podling.proxy.mesh.switch import Mesh, MeshSwitch
from podling.proxy.outcomes import Outcomes
from podling.proxy.pods import PodDirectory
from podling.proxy.recorded_view.last_view import LastView
from podling.proxy.routes import entrances
from podling.proxy.routes.node_context import NodeContext
from podling.proxy.services import kernel_targets
from podling.proxy.services.announcer import Announcer
from podling.proxy.services.fences import Fence, Fences
from podling.proxy.services.listeners import Callers
from podling.proxy.services.metrics import ProxyMetrics
from podling.proxy.services.routing_table import ProxyNode, Table
from podling.proxy.services.service_proxy import ServiceProxy
from podling.proxy.traffic import TrafficCounts
from podling.traffic.ports import full_ports
from podling.traffic.ports.full_ports import FullPorts
from podling.traffic.ports.taken_ports import TakenPorts
from podling.traffic.relay.relays import CONNECTIONS_MAX

if TYPE_CHECKING:
    from podling.proxy.services.survivors import Survivors

log = logging.getLogger(__name__)


def internal_address(cluster: Cluster, node: NodeEntry) -> str:
    """Return the address for the node's DNS server, which only the cluster can reach."""
    return cluster.machine_dns_address if cluster.machine else node.address


def machine_address(cluster: Cluster) -> str:
    """The address of `host.podling.internal`."""
    return str(pod_addresses.machine_address(IPv4Network(cluster.network)[0]))


def _own_networks(cluster: Cluster) -> list[IPv4Network]:
    """A machine that has an address of the load balancer pool calls it from that address."""
    ranges = cluster.network, cluster.pod_network, cluster.load_balancer_pool
    return [IPv4Network(each) for each in ranges if each]


def _is_of_compose(runtime: RuntimeServer, address: str) -> bool:
    pods = (each for each in runtime.table.sandboxes() if address in each.addresses)
    return any(OWN_NAMES in each.config.annotations for each in pods)


def _local_replicas(cluster: Cluster, machines: RosterWatch) -> set[str]:
    """Return the names of this machine's replicas, as a set that follows a change of size."""
    names = set() if cluster.machine else machines.replicas
    names.update(one.name for one in cluster.replicas)  # The watch has not started yet.
    return names


def _running_pods(runtime: RuntimeServer) -> set[str]:
    table = runtime.table
    return {
        pod.config.metadata.uid
        for pod in table.sandboxes()
        if any(table.state(each) == CONTAINER_RUNNING for each in table.containers(pod.id))
    }


def _more_connections() -> str:
    """Return the remedy. With enough open files, every proxy has its highest limit."""
    if resource.getrlimit(resource.RLIMIT_NOFILE)[0] >= 5 * CONNECTIONS_MAX:
        return ". Spread the clients over more nodes, or have them keep fewer connections"
    return (
        ", which depends on its limit of open files. To raise that, run on its machine: "
        f"sudo prlimit --pid $$ --nofile=524288; {RESTART}"
    )


class NodeNetwork:
    """Builds the networking components of a node. Its `pods` is the pod network for the runtime."""

    _service_proxy: ServiceProxy | None = None

    def __init__(
        self,
        layout: Layout,
        cluster: Cluster,
        node: NodeEntry,
        machines: RosterWatch,
        informers: InformerFactory,
        events: EventRecorder,
        on_death: OnDeath,
        clock: WallClock,
    ) -> None:
        self._clock = clock
        self._slices = LaggingInformer(Source(kinds.ENDPOINT_SLICE))
        informers.adopt(self._slices)
        self.journal = Journal(layout.sightings(node.name), system_wall_clock)
        self.directory = PodDirectory(informers)
        self.traffic = TrafficCounts(self.unserved)
        self.failures, self.outcomes = FailureRecords(), Outcomes()
        self.failover = Failover(cluster.endpoint_failover, self._report_hidden)
        self._machines = machines
        self._layout = layout
        self._cluster = cluster
        self._node = node
        self._router = cluster_network.router(layout, cluster.network)
        cluster_network.route_subnets(self._router, cluster)
        address = "" if cluster.machine else node.address
        self.pods = (
            LoopbackNetwork(node_address=address)
            if self._router is None
            else BridgeNetwork(self._router, node_address=address)
        )
        context = PolicyContext(
            layout, cluster, node, self.pods, informers, self.directory, events, self.failures
        )
        self._context = context
        self.guard = NodePolicies(context, on_death)
        self._kept = KeptSockets(layout.socket(fork_client.NAME), node.name)
        self._sockets = SharedListeners(
            layout.socket(fork_client.NAME),
            self.pods.source_socket,
            None if cluster.machine else node.name,
            self._kept,
        )
        self.contact = ApiContact(self._sockets, self.pods, _local_replicas(cluster, machines))
        self._peers = self._backend(informers) if cluster.machine else None
        self._translates_dns = self._router is not None and self._router.has_services
        self.dns_port = DNS_PORT if self._translates_dns else node.dns_port
        dns = internal_address(cluster, node), self.dns_port
        self._set_up_host_ports(dns)
        self._proxy_node = self._place()._replace(dns=dns)
        self._kernel: KernelServices | None = None
        if isinstance(self.pods, BridgeNetwork):
            self._sockets.socket_for = self.pods.router.socket_for
            self.pods.range_watchers.append(self._hide_machine)
            self._kernel = KernelServices(
                self.pods,
                self.traffic,
                partial(self._warn, "ServicesRelayed"),
                enabled=not cluster.endpoint_failover,
            )

    def _set_up_host_ports(self, dns: tuple[str, int]) -> None:
        is_first = self._node.name == self._cluster.nodes[0].name
        self.host_ports: dict[str, dict[str, str]] | None = {} if is_first else None
        """The value of `Observations.host_ports`, which is about those of Services."""
        ports, layout = self.pods.host_ports, self._layout
        ports.dns = dns
        ports.keeper = self._kept
        ports.taken = self._sockets.taken = TakenPorts(layout.taken_ports)
        ports.full = FullPorts(layout.full_ports, self._node.name, _more_connections)
        ports.warn_full = partial(self._warn, full_ports.REASON)

    def unserved(self) -> dict[str, str]:
        """Return the value of `Observations.unserved`."""
        return self._service_proxy.unserved() if self._service_proxy else {}

    def inheritance(self, end_process: Callable[[], None]) -> Iterator[Component]:
        """Yield the components that take over from the previous process, and so start early."""
        layout, name = self._layout, self._node.name
        # A restore changes the cluster's ID. A power cut may bring back an older file.
        owner = f"{self._cluster.cluster_id:x} {boot_id()}"
        yield LastView(self._context.informers, layout.last_view(name), owner)
        if self._cluster.machine is not None:
            links = self._peers if isinstance(self._peers, Links) else None
            services = IPv4Network(self._cluster.service_network)
            yield Handover(layout, name, services, end_process, self.contact.on_lost, links)

    def faults_changed(self, faults: FaultWatch) -> None:
        self.contact.links_changed(faults.links)
        in_force = faults.content.faults
        self._slices.lag(max((each.delay for each in in_force if each.kind == LAG), default=0.0))
        drilled = next((each.namespace for each in in_force if each.kind == DRILL), "")
        self.journal.namespace = drilled
        self.failover.enabled = self._cluster.endpoint_failover and not drilled
        self.failover.witness = self.journal if drilled else None
        if self._kernel is not None:
            self._kernel.suspend(bool(drilled))

    def components(
        self,
        informers: InformerFactory,
        api: ApiAccess,
        events: EventRecorder,
        metrics: CollectorRegistry,
        on_death: OnDeath,
        faults: FaultWatch,
        runtime: RuntimeServer,
    ) -> Iterator[Component]:
        """Yield the networking components in the order in which they are started."""
        cluster, node = self._cluster, self._node
        backend = self._peers
        if isinstance(backend, Links):
            self._sockets.ports = backend.moved_ports
        if isinstance(self.pods, BridgeNetwork):
            yield RouteKeeper(self.pods)
        yield self.guard
        self.pods.host_ports.links = faults.relayed
        context = NodeContext(
            self._proxy_node,
            informers,
            api.watches,
            events,
            ids.system_rng(),
            on_death,
            self.traffic,
            on_lost_contact=self.contact.on_lost,
            outcomes=self.outcomes,
            origin=faults.origin(cluster, node.address),
            relayed=faults.relayed,
            trusted_proxies=allowed_clients.parse(cluster.trusted_proxy),
            own_networks=_own_networks(cluster),
            machines=self._machines.addresses,
            failover=self.failover,
            on_full=partial(
                self.pods.host_ports.full.proxy_reporter, warn=self.pods.host_ports.warn_full
            ),
        )
        yield from self._proxies(context, metrics, api, runtime)
        if cluster.machine is None:
            yield self.contact
        upstream = MachineUpstream(Path("/etc/resolv.conf"), rng=context.rng)
        upstream.on_loop = partial(self._warn, "DNSForwardingLoop")
        dns = self._dns_config(runtime)
        yield DnsServer(dns, informers, upstream, on_death, self._kept, self.failures)
        if cluster.publish:
            from podling.programs.node.publisher import Publisher

            yield Publisher(cluster, node, self._kept)
        if cluster.load_balancer_pool:
            pool = IPv4Network(cluster.load_balancer_pool)
            yield Announcer(node.name, pool, informers, LocalRoutes(), events, on_death)
        if backend is not None:
            pods = IPv4Network(cluster.pod_network)
            peers = PeerNetwork(
                node.name, pods, backend, self._machines, informers, events, on_death
            )
            yield peers
            yield PathServer(self._layout.socket(PATHS_SOCKET), peers, self._sockets.taken)

    def _hide_machine(self) -> None:
        records = ListenRecords(self._layout.shim_state(self._node.name))
        if self._router and self.pods.range and records.has_sources:
            try:
                self._router.hide_machine(self.pods.range)
            except OSError as error:
                log.error("the machine's servers may answer for pods: %s", error.strerror)

    def _dns_config(self, runtime: RuntimeServer) -> DnsConfig:
        return DnsConfig(
            internal_address(self._cluster, self._node),
            NODE_DNS_PORT if self._translates_dns else self._node.dns_port,
            self._cluster.cluster_domain,
            runtime.search_path,
            partial(_is_of_compose, runtime),
        )

    def _proxies(
        self,
        context: NodeContext,
        metrics: CollectorRegistry,
        api: ApiAccess,
        runtime: RuntimeServer,
    ) -> Iterator[Component]:
        if (mesh := self._mesh(context, metrics)) is not None:
            yield mesh
        callers = Callers(
            guard=self.guard,
            ready=self.guard.ready,
            pod_sources=self.pods.pod_source_socket,
            interceptor=mesh,
            links=context.relayed,
            traffic=self.traffic,
            node_address=self.pods.node_address,
            failover=self.failover,
            taken=self._sockets.taken,
            full=self.pods.host_ports.full,
            api_finder=api.finder,
            failures=self.failures,
            survivors=partial(self._survivors, runtime),
        )
        if (kernel := self._kernel) is not None:

            def offload(table: Table) -> None:
                kernel.follow(partial(kernel_targets.targets, table, self._proxy_node))

            yield kernel
            callers = replace(callers, offload=offload)
        proxy = self._service_proxy = ServiceProxy(
            context.node,
            context.informers,
            self._sockets,
            context.events,
            context.on_death,
            callers,
            ProxyMetrics(metrics, self._clock),
        )
        yield proxy
        resetter = Lazy(partial(self._resetter, runtime, callers))
        yield Fences(context.informers, lambda fence: resetter.get()(fence), context.on_death)
        yield self._http_proxy(context, metrics)
        builders = {ALL_PORTS: partial(self._listening_ports, context, api, runtime)}
        if self.host_ports is not None:
            builders[HOST_PORTS] = partial(
                self._host_ports, context, proxy, callers, self.host_ports
            )
        yield from annotated_services.features(context, builders, warns=HOST_PORTS in builders)

    def _survivors(self, runtime: RuntimeServer) -> Survivors | None:
        if not _running_pods(runtime):
            return None
        from podling.proxy.services.survivors import Survivors

        bound_here = f"spec.nodeName={self._node.name}"
        pods = self._context.informers.informer(kinds.POD, field_selector=bound_here)
        return Survivors(pods, partial(_running_pods, runtime))

    def _resetter(self, runtime: RuntimeServer, callers: Callers) -> Callable[[Fence], None]:
        from podling.programs.node.fenced_connections import FencedConnections

        return FencedConnections(
            runtime.table,
            callers.relays,
            self._peers if isinstance(self._peers, Links) else None,
            is_private=self._router is not None,
            has_kernel_services=not self._cluster.endpoint_failover,
        ).reset

    def _listening_ports(
        self, context: NodeContext, api: ApiAccess, runtime: RuntimeServer
    ) -> Component:
        from podling.programs.node.listening_ports import ListeningPorts

        records = ListenRecords(self._layout.shim_state(self._node.name))
        return ListeningPorts(
            runtime.table, records, api.client, context.informers, context.events, context.on_death
        )

    def _host_ports(
        self,
        context: NodeContext,
        proxy: ServiceProxy,
        callers: Callers,
        outcomes: dict[str, dict[str, str]],
    ) -> Component:
        from podling.programs import machine_thread
        from podling.programs.node.service_host_ports import HostPortParts, ServiceHostPorts

        shared = self._sockets, self._kept, machine_thread.get()
        return ServiceHostPorts(
            HostPortParts(self._cluster, context, proxy, callers, *shared, outcomes)
        )

    def _report_hidden(self, key: str, text: str) -> None:
        if (service := self._context.informers.informer(kinds.SERVICE).view(key)) is not None:
            self._context.events.event(service, "Warning", "EndpointHidden", text)

    def _warn(self, reason: str, text: str) -> None:
        name = self._node.name
        node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "uid": name}}
        self._context.events.event(node, "Warning", reason, text)

    def _mesh(self, context: NodeContext, metrics: CollectorRegistry) -> MeshSwitch | None:
        def load() -> Mesh:
            from podling.programs.node import mesh

            return mesh.build(
                self._context, context, self._machines, self.guard, self._sockets, metrics
            )

        disabled = optional_parts.MESH in optional_parts.parse(self._cluster.disable)
        return None if disabled else MeshSwitch(context.informers, load)

    def _http_proxy(self, context: NodeContext, metrics: CollectorRegistry) -> OnDemand:
        """Return the HTTP proxy, which is not even imported until a Service needs it."""

        def build() -> Iterator[Component]:
            yield WaitForGuard(self.guard)
            from podling.programs.node import http_proxy

            yield from http_proxy.components(
                self._layout, self._cluster, context, self._sockets, self.guard, metrics
            )

        proxy = OnDemand("http", build, context.on_death)
        services = context.informers.informer(kinds.SERVICE)

        def service_changed(key: str) -> None:
            if entrances.is_entrance(services.labels(key)):
                proxy.need()

        services.subscribe(service_changed)
        return proxy

    def _place(self) -> ProxyNode:
        cluster, node = self._cluster, self._node
        if cluster.machine is None:
            networks = [IPv4Network(cluster.service_network), IPv4Network(cluster.pod_network)]
            if self._router is not None:
                networks.append(IPv4Network(self._router.host_address))
            return ProxyNode(node.name, node.address, reserved_networks=tuple(networks))
        machine = Machine(cluster.machine.name, node.address, cluster.machine.uid)
        return ProxyNode(
            node.name,
            node.address,
            own_machine=True,
            reserved_ports=(*machine.ports(store=True), VXLAN_PORT, TUNNEL_PORT),
            reserved_networks=(IPv4Network(cluster.network),),
        )

    def _backend(self, informers: InformerFactory) -> Backend:
        if self._router is not None and self._cluster.uses_vxlan:
            return Routes(self._router)
        layout, name = self._layout, self._node.name
        files = NodeCredentials(
            layout.certificate(name),
            layout.key(name),
            layout.certificate("ca"),
            self._machines.revoked_groups,
        )
        if self._router is not None:
            return Tunnels(self._router, files)
        return Links(files, informers, ListenRecords(layout.shim_state(name)), self.guard.allows)
