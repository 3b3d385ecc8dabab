"""The machine agent process of a multi-machine cluster (`podling.operate.agent`)."""

import contextlib
import socket

import grpc.aio

from podling.aiokit.concurrency import components
from podling.aiokit.concurrency.components import Component, Shutdown
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.identity import tls
from podling.cluster.layout import ADMIN, Layout
from podling.cluster.machines import membership
from podling.cluster.network import addresses
from podling.cluster.state.cluster_file import AGENT, Cluster
from podling.kube.client.client import Client
from podling.kube.client.http_transport import HttpTransport
from podling.operate.agent.agent_server import AgentServer
from podling.operate.agent.forwarder import Forwarder
from podling.operate.agent.lifecycle import Lifecycle
from podling.operate.agent.registrar import Registrar
from podling.operate.agent.replica_monitor import ReplicaMonitor
from podling.operate.agent.reporter import Reporter
from podling.operate.agent.store_members import CHANNEL_OPTIONS, StoreMembers
from podling.operate.databases.keepers import Keepers
from podling.operate.images.keeper import ImageKeeper
from podling.operate.leases.grants import Grantor
from podling.operate.leases.held import Holder
from podling.operate.leases.peers import Peers
from podling.operate.machines import agent_client
from podling.operate.standing_orders.keeper import OrderKeeper

REQUEST_SECONDS = 10.0


def run(layout: Layout, cluster: Cluster, _name: str, listener: int | None) -> int:
    """Run the machine agent until it is signaled to stop. `listener` is the local API address's
    socket.
    """
    api = addresses.listen(cluster) if listener is None else socket.socket(fileno=listener)
    return components.run_process(_serve(layout, cluster, api))


async def _serve(layout: Layout, cluster: Cluster, api: socket.socket) -> int:
    stop, clock, address = Shutdown(), system_wall_clock, membership.entry(cluster).address
    async with contextlib.AsyncExitStack() as stack:
        session = await stack.enter_async_context(agent_client.session(layout, AGENT))
        uid = membership.entry(cluster).uid
        monitor = ReplicaMonitor(
            layout, uid, session, stop.fail, has_stores=not cluster.etcd_servers
        )
        store = client = registrar = None
        for replica in cluster.stores:
            target = f"unix:{layout.socket(replica.etcd_socket)}"
            channel = grpc.aio.insecure_channel(target, CHANNEL_OPTIONS)
            stack.push_async_callback(channel.close)
            store = StoreMembers(channel)
        for replica in cluster.replicas:
            transport = HttpTransport([replica.api_url], tls.client_context(layout, ADMIN))
            stack.push_async_callback(transport.close)
            client = Client(
                transport, user_agent="podling-machine", request_timeout=REQUEST_SECONDS
            )
            registrar = Registrar(layout, cluster, client, monitor, store, clock, stop.fail)
        reporter = Reporter(layout, cluster, session, monitor, store, client, clock)
        identity = ADMIN if cluster.replicas else AGENT
        any_replica = HttpTransport([cluster.api_url], tls.client_context(layout, identity))
        stack.push_async_callback(any_replica.close)
        api_client = Client(
            any_replica, user_agent="podling-machine", request_timeout=REQUEST_SECONDS
        )
        images = ImageKeeper(layout, cluster, api_client, lambda: monitor.roster.machines, clock)
        lease_session = await stack.enter_async_context(
            agent_client.session(layout, AGENT, limit=0)
        )
        peers = Peers(layout, lease_session, lambda: monitor.roster.machines)
        leases, grants = Holder(layout, api_client, peers), Grantor(layout.volumes)
        databases, orders = None, []
        if cluster.replicas and cluster.nodes:
            node, known = cluster.nodes[0].name, lambda: monitor.roster.machines
            databases = Keepers(layout, node, api_client, known, (leases, grants))
            orders = [OrderKeeper(layout, node, api_client, leases, grants, peers, clock)]
        watches = socket.create_server((cluster.api_address, addresses.GRPC_PORT))
        parts: list[Component] = [
            monitor,
            Forwarder(api, monitor.finder),
            Forwarder(watches, monitor.finder),
            *([] if registrar is None else [registrar]),
            AgentServer(layout, address, reporter, registrar, images, grants, databases),
            leases,
            *([] if databases is None else [databases]),
            *orders,
            images,
            Lifecycle(layout, cluster, session, monitor, clock, stop.fail),
        ]
        return await components.run(parts, stop)
