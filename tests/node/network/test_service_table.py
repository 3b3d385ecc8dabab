"""Pods call Services without failover. The kernel and the relay pass the same tests."""

import asyncio
import socket
from contextlib import AsyncExitStack, closing
from functools import partial
from ipaddress import IPv4Network

import pytest

from podling.firewall.address_sets import AddressSet, parse
from podling.firewall.packet_rules import Direction, Permit, Ports, Rules
from podling.node.network.fault_tables import FaultTables, FaultyPaths
from podling.node.network.kernel import netlink, nftables
from podling.node.network.kernel.namespaces import set_sysctls
from podling.node.network.kernel_services import KernelServices
from podling.node.network.packet_filter import NodeFilter
from podling.node.network.pod_network import BridgeNetwork
from podling.node.network.route_keeper import RouteKeeper
from podling.node.network.router import Router
from podling.node.network.service_table import ServiceTable
from podling.proxy.failover import Failover
from podling.proxy.services.kernel_targets import targets
from podling.proxy.services.listeners import Callers, Listeners
from podling.proxy.services.routing_table import Endpoint, Frontend, ProxyNode, Route
from podling.proxy.traffic import TrafficCounts
from tests.node.network.conftest import OUTSIDE
from tests.proxy.services.own_sockets import OwnSockets
from tests.waiting import becomes, until

TCP, UDP = socket.SOCK_STREAM, socket.SOCK_DGRAM
KINDS = pytest.mark.parametrize("kind", [TCP, UDP], ids=["tcp", "udp"])
BOTH = pytest.mark.parametrize("node", ["kernel", "relay"], indirect=True)
SERVICE = ("10.44.0.9", 80)
PORT = 8080
PODS = IPv4Network("10.44.65.0/24")
SILENCE = 0.2


class Echo(asyncio.Protocol, asyncio.DatagramProtocol):
    """Answers with its name, and notes who has called."""

    def __init__(self, name, node):
        self.name = name.encode()
        self.callers = node.callers
        self.stack = node.stack

    def connection_made(self, transport):
        self.transport = transport
        self.stack.callback(transport.close)

    def data_received(self, data):
        self.callers.append(self.transport.get_extra_info("peername")[0])
        self.transport.write(self.name)

    def datagram_received(self, data, caller):
        self.callers.append(caller[0])
        self.transport.sendto(self.name, caller)


class Node:
    """A node's proxy, and servers. `far` is on another node, and `process` has no namespace."""

    def __init__(self, network, stack):
        self.network = network
        self.stack = stack
        self.namespaces = {}
        self.addresses = {}
        self.callers = []
        self.failures = []
        self.traffic = TrafficCounts()
        callers = Callers(
            failover=Failover(False), pod_sources=network.pod_source_socket, traffic=self.traffic
        )
        self.relay = Listeners(OwnSockets(network.router.socket_for), lambda *_: None, callers)
        stack.push_async_callback(self.relay.close)

    async def start(self, enabled=True):
        self.kernel = KernelServices(
            self.network, self.traffic, self.failures.append, enabled=enabled
        )
        await self.kernel.start()
        self.stack.push_async_callback(self.kernel.stop)

    def offload(self, table):
        place = ProxyNode("node", "10.44.254.1")
        self.kernel.follow(partial(targets, table, place))

    async def add_server(self, name, namespace, address):
        self.namespaces[name] = namespace
        self.addresses[name] = address
        loop = asyncio.get_running_loop()
        with namespace.entered():
            stream = socket.create_server((address, PORT))
            datagrams = socket.socket(type=UDP)
            datagrams.bind((address, PORT))
        server = await loop.create_server(lambda: Echo(name, self), sock=stream)
        self.stack.callback(server.close)
        await loop.create_datagram_endpoint(lambda: Echo(name, self), sock=datagrams)

    def route(self, *names, port=PORT, draining=(), **fields):
        endpoints = tuple(Endpoint(self.addresses[name], port) for name in names)
        return Route("default/web", "", endpoints, draining, **fields)

    async def serve(self, *names, **fields):
        route = self.route(*names, **fields)
        table = {Frontend(*SERVICE, protocol): route for protocol in ("TCP", "UDP")}
        self.offload(table)
        await self.relay.apply(table)

    def set_of(self, *names):
        return AddressSet.of(parse(self.addresses[name]) for name in names)

    async def connect(self, kind, caller="client", address=SERVICE):
        with self.namespaces[caller].entered():
            made = self.stack.enter_context(socket.socket(type=kind))
        made.setblocking(False)
        await asyncio.get_running_loop().sock_connect(made, address)
        return made

    async def call(self, kind=TCP, caller="client", seconds=30):
        try:
            async with asyncio.timeout(seconds):
                # It stays open, or a later call might get its port, and so continue its UDP flow.
                return await ask(await self.connect(kind, caller))
        except ConnectionRefusedError:
            return "refused"
        except TimeoutError:
            return "silence"
        except ConnectionError:
            return "reset"

    async def answers(self, kind=TCP, count=40):
        return {await self.call(kind) for _ in range(count)}


async def ask(connection):
    connection.send(b"?")
    async with asyncio.timeout(30):
        return (await asyncio.get_running_loop().sock_recv(connection, 99)).decode()


@pytest.fixture
async def node(request, machine, outside):
    async with AsyncExitStack() as stack:
        router = stack.enter_context(closing(Router.create(IPv4Network("10.44.0.0/16"), "test")))
        made = Node(BridgeNetwork(router, [str(PODS)]), stack)
        other = BridgeNetwork(router, ["10.44.66.0/24"])
        for name in ("client", "near", "far", "process"):
            network = other if name == "far" else made.network
            attached = await network.attach(name, own_namespace=name != "process")
            if attached.namespace:
                stack.callback(attached.namespace.close)
            await made.add_server(name, attached.namespace or machine, attached.addresses[0])
        await made.add_server("outside", outside, OUTSIDE)
        for address in made.addresses.values():  # A new link can lose its first packets.
            await made.connect(TCP, address=(address, PORT))
        await made.start(enabled=getattr(request, "param", "kernel") == "kernel")
        yield made
        assert not made.failures


@BOTH
@KINDS
async def test_calls_are_spread_over_endpoints_that_see_the_client(node, kind):
    await node.serve("near", "far", "process")
    assert await node.answers(kind, 60) == {"near", "far", "process"}
    assert set(node.callers) == {node.addresses["client"]}
    for name in ("outside", "client"):
        await node.serve(name)
        assert await node.call(kind) == name
    await node.serve()
    await becomes(lambda: node.call(kind), "refused")


@BOTH
async def test_a_connection_keeps_an_endpoint_that_leaves_and_a_flow_does_not(node):
    await node.serve("near")
    connections = [await node.connect(kind) for kind in (TCP, UDP)]
    assert [await ask(each) for each in connections] == ["near", "near"]
    await node.serve("far")
    assert [await ask(each) for each in connections] == ["near", "far"]


@BOTH
@KINDS
async def test_a_client_with_affinity_moves_only_when_its_endpoint_leaves(node, kind):
    for name in ("near", "far", "near"):
        await node.serve(name, affinity_seconds=600)
        assert await node.call(kind) == name
        await node.serve("near", "far", affinity_seconds=600)
        assert await node.answers(kind, 20) == {name}


@BOTH
async def test_a_client_gets_the_route_of_its_node(node):
    await node.serve("near", "far", by_client=((PODS, node.route("near")),))
    assert await node.answers() == {"near"}
    assert {await node.call(caller="far") for _ in range(2)} == {"near", "far"}


@BOTH
async def test_a_client_outside_the_source_ranges_is_not_served(node):
    await node.serve("near", source_ranges=(IPv4Network("192.0.2.0/24"),))
    assert await node.call() == "reset"


@BOTH
@KINDS
async def test_a_cut_silences_and_a_delay_applies_once(node, kind):
    delayed = []
    await node.serve("far")
    way = [(node.set_of("client"), node.set_of("far"))]

    def transit(*ends):
        delayed.append(ends)
        return 0.0

    with closing(FaultTables(node.network.router, transit)) as faults:
        faults.replace(FaultyPaths([], [*way, way[0][::-1]]))
        assert await node.call(kind) == "far"
        assert len(delayed if kind == UDP else set(delayed)) == 2
        faults.replace(FaultyPaths(way, []))
        assert await node.call(kind, seconds=SILENCE) == "silence"


@BOTH
async def test_connections_are_counted_while_the_counts_are_read(node, request):
    def edges():
        return sorted(node.traffic.read(asyncio.get_running_loop().time())["edges"])

    await node.serve("near")
    await node.call()
    assert edges() == []
    await node.answers(count=3)
    expected = [
        ["connections", "default/web", side, node.addresses[name], 3, 0]
        for side, name in (("from", "client"), ("to", "near"))
    ]
    if request.node.callspec.params["node"] == "kernel":
        expected.insert(1, ["connections", "default/web", "kernel", "", 3, 0])
    await until(lambda: edges() == expected, describe=edges)


@KINDS
async def test_a_closed_port_refuses_and_a_node_without_endpoints_drops(node, kind):
    await node.serve("near", "far", "process", port=PORT + 1)
    assert await node.answers(kind, 3) == {"refused"}
    await node.serve("far", by_client=((PODS, node.route()),))
    assert await node.call(kind, seconds=SILENCE) == "silence"


async def test_a_local_node_port_shows_its_own_pod_to_every_endpoint(node):
    node_port = "10.44.254.1", 30000
    node.offload({Frontend(*node_port): node.route("far", local=True)})
    assert await ask(await node.connect(TCP, address=node_port)) == "far"
    assert node.callers == [node.addresses["client"]]


@KINDS
async def test_a_pod_without_a_namespace_reaches_every_endpoint(node, kind):
    for name in ("near", "process", "outside"):
        await node.serve(name)
        with socket.socket(type=kind | socket.SOCK_NONBLOCK) as calling:
            calling.bind((node.addresses["process"], 0))
            await asyncio.wait_for(asyncio.get_running_loop().sock_connect(calling, SERVICE), 30)
            assert await ask(calling) == name


@pytest.mark.ci
async def test_a_pod_calls_itself_after_docker_has_loaded_the_bridge_filter(node):
    keeper = RouteKeeper(node.network)
    await keeper.start()
    node.stack.push_async_callback(keeper.stop)
    await node.serve("client")
    assert await node.call() == "client"
    with node.network.router.namespace.entered():
        set_sysctls({"bridge/bridge-nf-call-iptables": 1})
    assert await node.call(seconds=60) == "client"


async def test_a_cluster_ip_answers_no_ping(node):
    async def ping(address, seconds):
        with node.namespaces["client"].entered():
            connection = socket.socket(type=UDP | socket.SOCK_NONBLOCK, proto=socket.IPPROTO_ICMP)
        node.stack.enter_context(connection).sendto(b"\x08" + bytes(7), (address, 0))
        return await asyncio.wait_for(asyncio.get_running_loop().sock_recv(connection, 9), seconds)

    await node.serve("near")
    assert await ping(node.addresses["near"], 30)
    with pytest.raises(TimeoutError):
        await ping(SERVICE[0], SILENCE)


@KINDS
async def test_policies_judge_the_endpoint_and_let_a_pod_call_itself(node, kind, tmp_path):
    permit = Permit(node.set_of("client"), node.set_of("far"), Ports())
    policies = NodeFilter(node.network, tmp_path, tmp_path / "pipe", None)
    with policies.opened(lambda _: None):
        policies.apply(Rules(egress=Direction(node.set_of("client"), (permit,))))
        for name, answer in (("far", "far"), ("near", "refused"), ("client", "client")):
            await node.serve(name)
            assert await node.call(kind) == answer


async def test_a_drill_gives_new_connections_to_the_relay_and_breaks_none(node):
    await node.serve("near")
    translated = await node.connect(TCP)
    node.kernel.suspend(True)
    relayed = await node.connect(TCP)
    assert await ask(translated) == await ask(relayed) == "near"
    await node.serve("near", port=PORT + 1)
    assert await node.call() == "reset"
    node.kernel.suspend(False)
    assert await node.call() == "refused"
    assert await ask(translated) == await ask(relayed) == "near"


async def test_the_rules_outlast_the_process_until_the_next_one_replaces_them(node):
    await node.serve("near")
    await node.relay.apply({})
    await node.kernel.stop()
    connections = [await node.connect(kind) for kind in (TCP, UDP)]
    await node.start()
    assert [await ask(each) for each in connections] == ["near", "near"]
    await node.serve("far")
    assert [await ask(each) for each in connections] == ["near", "far"]
    await node.start(enabled=False)
    await node.serve("process")
    assert await node.call() == "process"


async def test_the_relay_serves_and_that_is_said_if_the_kernel_refuses_the_rules(node):
    with node.network.router.namespace.entered():
        owner = node.stack.enter_context(netlink.connect(netlink.NETFILTER))
    nftables.put_table(owner, "services65-0", [], owned=True)
    await node.serve("near")
    assert await node.call() == "near"
    assert "the relay serves all Services" in node.failures.pop()


@pytest.mark.ci
async def test_a_thousand_services_come_and_go(node):
    ports = range(1, 1001)
    node.offload({Frontend(SERVICE[0], port): node.route("near") for port in ports})
    assert await ask(await node.connect(TCP, address=(SERVICE[0], ports[-1]))) == "near"
    node.offload({})
    assert await node.call() == "refused"


async def test_a_flow_stays_when_other_endpoints_leave_or_another_node_starts(node):
    await node.serve("near")
    flows = [await node.connect(UDP) for _ in range(20)]
    assert {await ask(each) for each in flows} == {"near"}
    await node.serve("near", "far", "process")
    await node.serve("near", "far")
    with closing(ServiceTable(node.network.router, IPv4Network("10.44.66.0/24"))) as other:
        other.write({})
    assert {await ask(each) for each in flows} == {"near"}


async def flows_to(node, name):
    flows = [await node.connect(UDP) for _ in range(20)]
    assert await answers_to(flows) == {name}
    return flows


async def answers_to(flows):
    return {await ask(each) for each in flows}


@BOTH
async def test_a_flow_stays_with_a_draining_endpoint_until_that_is_gone(node):
    await node.serve("near")
    flows = await flows_to(node, "near")
    await node.serve("far", draining=node.route("near").ready)
    assert await answers_to(flows) == {"near"}
    assert await node.answers(UDP, 20) == {"far"}
    await node.serve("far")
    assert await answers_to(flows) == {"far"}


async def test_a_restart_moves_only_the_flows_whose_endpoint_went_meanwhile(node):
    await node.serve("near")
    staying = await flows_to(node, "near")
    await node.serve("process", draining=node.route("near").ready)
    moving = await flows_to(node, "process")
    await node.kernel.stop()
    await node.start()
    await node.serve("far", draining=node.route("near").ready)
    assert await answers_to(staying) == {"near"}
    assert await answers_to(moving) == {"far"}
    await node.serve("far")
    assert await answers_to(staying) == {"far"}


async def test_a_drill_moves_a_flow_only_when_its_endpoint_is_gone(node):
    await node.serve("near")
    flows = await flows_to(node, "near")
    await node.serve("near", "far")
    node.kernel.suspend(True)
    assert await answers_to(flows) == {"near"}
    await node.serve("far")
    assert await answers_to(flows) == {"far"}
    await node.serve("near", "far")
    node.kernel.suspend(False)
    assert await answers_to(flows) == {"far"}
