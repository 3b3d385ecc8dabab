"""Services and EndpointSlices -> routes."""

from collections.abc import Iterable
from ipaddress import ip_network

import pytest

from podling.kube.objects.meta import Object
from podling.proxy.services import routing_table
from podling.proxy.services.announcer import announced
from podling.proxy.services.routing_table import Endpoint, Frontend, Location, ProxyNode, Table
from podling.proxy.services.unsafe_addresses import is_machine_local, without_unsafe
from tests.proxy.objects import endpoint, endpoint_slice, service

WEB = Frontend("127.23.0.9", 80)
NODE = ProxyNode(
    "a", "10.0.0.1", True, (6443,), (ip_network("127.23.0.0/16"), ip_network("fd00::/8"))
)


def build(services: Iterable[Object], slices: Iterable[Object], node: ProxyNode = NODE) -> Table:
    return routing_table.build(
        map(routing_table.read_service, services),
        routing_table.by_service(map(routing_table.read_slice, slices)),
        node,
        {},
    )


def test_ready_endpoints_of_the_named_port_are_routed_to() -> None:
    slices = [endpoint_slice([endpoint("127.23.66.2"), endpoint("127.23.65.2")])]
    route = build([service()], slices)[WEB]
    assert route.ready == (Endpoint("127.23.65.2", 8080), Endpoint("127.23.66.2", 8080))
    assert route.service == "default/web"


def test_an_endpoint_that_drains_is_kept_for_when_nobody_is_ready() -> None:
    leaving = endpoint("127.23.65.2", ready=False, serving=True, terminating=True)
    route = build([service()], [endpoint_slice([leaving])])[WEB]
    assert (route.ready, route.draining) == ((), (Endpoint("127.23.65.2", 8080),))


def balanced(policy: str) -> tuple[Object, Object]:
    """A Service with every way in, and its slice with a pod on each of the nodes a and b."""
    ports = [{"name": "http", "port": 53, "protocol": "UDP", "nodePort": 30053}]
    made = service(ports=ports, externalIPs=["10.0.0.2"], externalTrafficPolicy=policy)
    ingress = [{"ip": "10.0.0.3"}, {"ip": "10.0.0.4", "ipMode": "Proxy"}, {"hostname": "lb"}]
    pods = [endpoint(f"127.23.65.{n}") | {"nodeName": name} for n, name in enumerate("ab", 2)]
    return made | {"status": {"loadBalancer": {"ingress": ingress}}}, endpoint_slice(
        pods, protocol="UDP"
    )


@pytest.mark.parametrize(("policy", "outside"), [("Cluster", (2, False)), ("Local", (1, True))])
def test_ways_in_follow_the_external_traffic_policy(policy: str, outside: object) -> None:
    made, found = balanced(policy)
    routes = {str(at): to.for_client("192.0.2.1") for at, to in build([made], [found]).items()}
    assert {at: (len(to.ready), to.local) for at, to in routes.items()} == {
        "127.23.0.9:53/UDP": (2, False),
        "10.0.0.1:30053/UDP": outside,
        "10.0.0.2:53/UDP": outside,
        "10.0.0.3:53/UDP": outside,
    }


@pytest.mark.parametrize("way_in", [("10.0.0.1", 30053), ("10.0.0.2", 53), ("10.0.0.3", 53)])
@pytest.mark.parametrize(("node", "local"), [("a", 1), ("c", 0)])
def test_the_external_traffic_policy_is_not_for_pods_and_the_node_itself(
    way_in: tuple[str, int], node: str, local: int
) -> None:
    made, found = balanced("Local")
    route = build([made], [found], NODE._replace(name=node))[Frontend(*way_in, "UDP")]
    for inside in ("127.23.64.9", NODE.address, way_in[0], "127.0.0.1"):
        assert len(route.for_client(inside).ready) == 2
    for outside in ("10.0.0.9", "2001:db8::1"):
        assert len(route.for_client(outside).ready) == local


def test_a_node_without_endpoints_serves_only_its_own_clients_on_a_shared_machine() -> None:
    made, found = balanced("Local")
    table = build([made], [found], NODE._replace(name="c", own_machine=False))
    (route,) = (route for route in table.values() if route.chosen_by == "status")
    assert len(route.for_client(NODE.address).ready) == 2
    assert route.for_own_pods
    assert len(route.for_client("10.0.0.9").ready) == 2, "where the kernel cannot keep it away"


def test_an_external_ip_cannot_take_over_a_cluster_ip() -> None:
    thief = service("thief", "127.23.0.8", externalIPs=[WEB.address])
    assert build([service(), thief], [])[WEB].service == "default/web"


@pytest.mark.parametrize(
    ("policy", "ready", "count"),
    [("Cluster", "abcd", 1), ("Cluster", "cd", 1), ("Local", "bcd", 1), ("Local", "cd", 0)],
)
def test_one_ready_node_that_can_serve_an_address_announces_it(
    policy: str, ready: str, count: int
) -> None:
    made, found = balanced(policy)
    services = [routing_table.read_service(made)]
    slices = routing_table.by_service([routing_table.read_slice(found)])
    chosen = {node for node in "abcd" if announced(node, set(ready), services, slices)}
    assert len(chosen) == count
    assert chosen <= set(ready)


@pytest.mark.parametrize(
    "address", [WEB.address, "127.0.0.1", "169.254.169.254", "::1", "::ffff:127.0.0.1"]
)
def test_an_endpoint_leads_neither_in_a_loop_nor_into_the_machine(address: str) -> None:
    found = endpoint_slice([endpoint(address), endpoint("127.23.65.2")], port=80)
    route = without_unsafe(build([service()], [found]), NODE)[WEB]
    assert route.ready == (Endpoint("127.23.65.2", 80),)
    assert address in route.problem


@pytest.mark.parametrize(
    ("address", "port", "served"),
    [
        ("10.0.0.1", 80, True),
        ("10.0.0.1", 6443, False),
        ("127.23.254.1", 53, False),
        ("10.0.0.7", 8080, False),
    ],
)
def test_an_external_ip_takes_nothing_from_the_cluster(
    address: str, port: int, served: bool
) -> None:
    made = service(externalIPs=[address], ports=[{"name": "http", "port": port}])
    table = without_unsafe(build([made], [endpoint_slice([endpoint("10.0.0.7")])]), NODE)
    assert bool(table[Frontend(address, port)].endpoints) == served
    assert table[Frontend(WEB.address, port)].endpoints


NODES = {
    name: Location((ip_network(f"127.23.{number}.0/24"),), zone)
    for number, (name, zone) in enumerate({"a": "east", "b": "east", "c": "west", "d": ""}.items())
}
ON_A, ON_B = Endpoint("127.23.0.2", 8080), Endpoint("127.23.1.2", 8080)
ON_C = Endpoint("127.23.2.2", 8080)
EVERYWHERE = (ON_A, ON_B, ON_C)


def hinted(at: Endpoint, node: str = "", zone: str = "", **conditions: bool) -> Object:
    named = {"forNodes": node, "forZones": zone}
    hints = {kind: [{"name": name}] for kind, name in named.items() if name}
    return endpoint(at.address, **conditions) | {"hints": hints}


def build_near(endpoints: list[Object], node: ProxyNode = NODE, **spec: object) -> Table:
    services = [routing_table.read_service(service(**spec))]
    slices = routing_table.by_service([routing_table.read_slice(endpoint_slice(endpoints))])
    assert routing_table.needs_nodes(services, slices, node)
    return routing_table.build(services, slices, node, NODES)


@pytest.mark.parametrize(
    ("on_a", "on_b", "expected"),
    [
        (hinted(ON_A, "a", "east"), hinted(ON_B, "b", "east"), (ON_A,)),
        (hinted(ON_A, "a", "east", ready=False), hinted(ON_B, "b", "east"), (ON_B,)),
        (hinted(ON_A, "a", "east"), hinted(ON_B, zone="east"), (ON_A, ON_B)),
        (hinted(ON_A, "a", "east"), hinted(ON_B), EVERYWHERE),
        (hinted(ON_A, "a", "east"), hinted(ON_B, ready=False), (ON_A,)),
        (hinted(ON_A, "x", "north"), hinted(ON_B, "b", "north"), EVERYWHERE),
    ],
)
def test_hints_prefer_the_node_and_then_the_zone_if_all_ready_endpoints_have_them(
    on_a: Object, on_b: Object, expected: tuple[Endpoint, ...]
) -> None:
    assert build_near([on_a, on_b, hinted(ON_C, "c", "west")])[WEB].ready == expected


def test_on_a_shared_machine_hints_follow_the_client_except_at_a_node_port() -> None:
    endpoints = [hinted(ON_A, zone="east"), hinted(ON_B, zone="east"), hinted(ON_C, zone="west")]
    ports = [{"name": "http", "port": 80, "nodePort": 30080}]
    table = build_near(endpoints, NODE._replace(own_machine=False), ports=ports)
    clients = ("127.23.1.7", "127.23.2.7", "127.23.3.7", "127.0.0.1")
    reached = [table[WEB].for_client(client).ready for client in clients]
    assert reached == [(ON_A, ON_B), (ON_C,), EVERYWHERE, EVERYWHERE]
    assert table[Frontend(NODE.address, 30080)].for_client("127.23.2.7").ready == (ON_A, ON_B)


def test_a_local_traffic_policy_overrides_hints() -> None:
    endpoints = [hinted(ON_A, zone="west") | {"nodeName": "a"}, hinted(ON_B, zone="east")]
    assert build_near(endpoints, internalTrafficPolicy="Local")[WEB].ready == (ON_A,)


def test_nodes_are_not_needed_without_hints() -> None:
    found = routing_table.read_slice(endpoint_slice([endpoint("127.23.65.2")]))
    services, slices = [routing_table.read_service(service())], routing_table.by_service([found])
    assert not routing_table.needs_nodes(services, slices, NODE._replace(own_machine=False))


SHARED = NODE._replace(own_machine=False)


def test_a_node_is_located_by_its_pods_its_internal_addresses_and_its_zone():
    addresses = [
        {"type": "InternalIP", "address": "10.0.0.1"},
        {"type": "ExternalIP", "address": "192.0.2.1"},
    ]
    node = {
        "metadata": {"name": "a", "labels": {"topology.kubernetes.io/zone": "east"}},
        "spec": {"podCIDRs": ["10.1.0.0/24"]},
        "status": {"addresses": addresses},
    }
    networks = ip_network("10.1.0.0/24"), ip_network("10.0.0.1")
    assert routing_table.read_node(node) == ("a", Location(networks, "east"))
    assert routing_table.read_node({"metadata": {"name": "b"}}) == ("b", Location((), ""))


@pytest.mark.parametrize("port", [0, 65536])
def test_a_service_with_an_impossible_port_is_unreadable(port):
    with pytest.raises(ValueError, match=f"{port} is not a valid port"):
        routing_table.read_service(service(ports=[{"port": port}]))


def test_the_nodes_own_server_stands_in_for_the_pods_of_the_dns_service():
    made = service("kube-dns", ports=[{"name": "http", "port": 53}, {"name": "m", "port": 9153}])
    pods = endpoint_slice([endpoint(ON_A.address)], "kube-dns")
    node = NODE._replace(dns=("10.0.0.1", 5353))

    def reached(slices, node):
        return [route.ready for route in build([made], slices, node).values()]

    assert reached([], node) == [(), ()]
    made["metadata"]["namespace"] = pods["metadata"]["namespace"] = "kube-system"
    assert reached([], node) == [(node.dns,), ()]
    assert reached([pods], node) == [(ON_A,), ()]
    assert reached([], NODE) == [(), ()]


def test_on_a_shared_machine_local_policies_tell_clients_by_their_addresses():
    pods = [endpoint(at.address) | {"nodeName": name} for at, name in ((ON_A, "a"), (ON_B, "b"))]
    clients, both = (
        ("127.23.0.7", "127.23.1.7", NODE.address, "127.0.0.1", "192.0.2.1"),
        (ON_A, ON_B),
    )

    def reached(route):
        return [route.for_client(client).ready for client in clients]

    table = build_near(pods, SHARED, internalTrafficPolicy="Local")
    assert reached(table[WEB]) == [(ON_A,), (ON_B,), both, both, both]
    ways = {"externalIPs": ["10.0.0.2"], "ports": [{"name": "http", "port": 80, "nodePort": 30080}]}
    table = build_near(pods, SHARED, externalTrafficPolicy="Local", **ways)
    external, node_port = table[Frontend("10.0.0.2", 80)], table[Frontend(NODE.address, 30080)]
    assert reached(external) == [both, (ON_A,), both, (ON_A,), (ON_A,)]
    assert reached(node_port) == [both, both, both, both, (ON_A,)]
    assert (external.local, external.only_for, external.for_own_pods) == (True, (), False)


@pytest.mark.parametrize(("node", "policy"), [(SHARED, "Cluster"), (NODE, "Local")])
def test_a_pod_follows_its_hints_at_an_external_ip(node, policy):
    own, other = hinted(ON_A, "a"), hinted(ON_B, "b")
    table = build_near([own, other], node, externalIPs=["10.0.0.2"], externalTrafficPolicy=policy)
    route = table[Frontend("10.0.0.2", 80)].for_client("127.23.1.7")
    assert route.ready == ((ON_A,) if node.own_machine else (ON_B,))


@pytest.mark.parametrize("conditions", [{"ready": True}, {"ready": False, "terminating": True}])
def test_an_unsafe_endpoint_is_taken_from_the_routes_of_all_clients(conditions):
    pods = [endpoint(at, **conditions) | {"nodeName": "a"} for at in ("127.0.0.1", ON_A.address)]
    table = build([balanced("Local")[0]], [endpoint_slice(pods, protocol="UDP")])
    for route in without_unsafe(table, NODE).values():
        assert route.endpoints == route.for_client("192.0.2.1").endpoints == (ON_A,)
        assert route.problem.endswith("is not used: it is a loopback or link-local address")
    assert without_unsafe(table, SHARED) == table


def test_a_reserved_address_is_refused_to_an_external_ip_and_not_to_a_load_balancer():
    made = service(externalIPs=["127.23.9.1"])
    made["status"] = {"loadBalancer": {"ingress": [{"ip": "127.23.9.2"}]}}
    pods = [endpoint(ON_A.address), endpoint(ON_B.address, ready=False, terminating=True)]
    table = without_unsafe(build([made], [endpoint_slice(pods)]), NODE)
    refused, served = (table[Frontend(f"127.23.9.{host}", 80)] for host in (1, 2))
    assert (refused.ready, refused.draining, served.endpoints) == ((), (), (ON_A,))
    assert refused.problem.startswith("127.23.9.1:80/TCP is not served")


def test_a_service_may_lead_to_the_external_ip_of_another():
    services = [
        service(externalIPs=["10.0.0.2"]),
        service("b", "127.23.0.8", externalIPs=["10.0.0.3"]),
    ]
    slices = [
        endpoint_slice([endpoint(ON_A.address)]),
        endpoint_slice([endpoint("10.0.0.2")], "b", 80),
    ]
    table = build(services, slices)
    assert without_unsafe(table, NODE) == table


def test_of_ipv6_only_link_local_and_embedded_addresses_belong_to_the_machine():
    addresses = ["fe80::1", "::ffff:ffff:ffff", "::1:0:0:0", "2001:db8::1"]
    assert list(map(is_machine_local, addresses)) == [True, True, False, False]


def test_the_slice_of_a_headless_service_is_read_on_request():
    found = endpoint_slice([endpoint(ON_A.address)])
    found["metadata"]["labels"]["service.kubernetes.io/headless"] = ""
    assert [port.ready for port in routing_table.read_slice(found, headless=True)] == [{ON_A: ""}]


def test_one_service_with_a_local_policy_or_with_hints_needs_the_locations_of_nodes():
    services = [service(), service("local", internalTrafficPolicy="Local")]
    read = list(map(routing_table.read_service, services))
    shared = ProxyNode("a", "10.0.0.1", False, (), ())
    assert routing_table.needs_nodes(read, {}, shared)
    assert not routing_table.needs_nodes(read[:1], {}, shared)
    assert not routing_table.needs_nodes(read, {}, NODE)
    hinted = endpoint("127.23.65.2") | {"hints": {"forZones": [{"name": "east"}]}}
    slices = map(routing_table.read_slice, [endpoint_slice([]), endpoint_slice([hinted])])
    assert routing_table.needs_nodes([], routing_table.by_service(slices), NODE)


def test_a_port_of_the_same_name_but_another_protocol_is_not_routed_to() -> None:
    other = endpoint_slice([endpoint("127.23.66.2")], protocol="UDP")
    route = build([service()], [other, endpoint_slice([endpoint("127.23.65.2")])])[WEB]
    assert route.ready == (Endpoint("127.23.65.2", 8080),)
