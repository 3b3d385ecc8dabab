"""The proxy's tables cost in proportion to their input, and to what has changed."""

from functools import partial
from ipaddress import ip_network

import pytest

from podling.firewall.address_sets import AddressSet
from podling.kube import kinds
from podling.proxy.dns import records
from podling.proxy.http_core.table import ServicePort
from podling.proxy.ingress import merging, reading
from podling.proxy.policy import frontends
from podling.proxy.policy.topology import Topology
from podling.proxy.routes.backends import Backends
from podling.proxy.services import routing_table
from podling.proxy.services.routing_table import Frontend, Location, ProxyNode
from podling.proxy.services.service_proxy import TableBuilder
from podling.proxy.services.unsafe_addresses import without_unsafe
from tests.grown_specimens import SPECIMENS, collections, grown
from tests.growth import calls, growth
from tests.proxy.changes import Cluster
from tests.proxy.gateway import objects as gateways
from tests.proxy.gateway.world import World
from tests.proxy.ingress.objects import ingress
from tests.proxy.objects import endpoint, endpoint_slice, service, zone
from tests.proxy.policy import objects as policies

NODE = ProxyNode("a", "10.0.0.1")
WEB, DB = Frontend("127.23.0.9", 80), Frontend("127.23.0.10", 80)


def grouped(*slices):
    return routing_table.by_service(map(routing_table.read_slice, slices))


def routes(made, found):
    table = TableBuilder(NODE).build([routing_table.read_service(made)], grouped(found), {})
    assert len(without_unsafe(table, NODE)) == len(made["spec"]["ports"])


def policy_frontends(made, found):
    networks, nobody = (
        (ip_network("127.23.0.0/16"), ip_network("127.23.64.0/18")),
        AddressSet.of([]),
    )
    topology = Topology(*networks, 24, "127.23.0.1", nobody, frozenset(), nobody)
    return list(frontends.frontends(topology, [frontends.read_service(made)], grouped(found), bool))


def dns_records(made, found):
    return zone([made], [found])


@pytest.mark.parametrize("build", [routes, policy_frontends, dns_records])
def test_ten_times_as_many_ports_cost_ten_times_as_much(build):
    class Name(str):
        """Makes each comparison a call, since a scan need not make any other."""

        __hash__ = str.__hash__

        def __eq__(self, other):
            return str.__eq__(self, other)

    def prepare(count):
        ports = [{"name": Name(f"p{number}"), "port": 1000 + number} for number in range(count)]
        found = endpoint_slice([endpoint("127.23.65.2")]) | {"ports": ports}
        return lambda: build(service(ports=ports), found)

    assert growth(prepare) < 11


def test_only_the_routes_of_a_changed_service_are_built_again():
    builder, pod = TableBuilder(NODE), endpoint("127.23.65.2")
    web, db = map(routing_table.read_service, (service(), service("db", DB.address)))
    first = builder.build([web, db], grouped(endpoint_slice([pod])), {})
    slices = grouped(endpoint_slice([pod]), endpoint_slice([pod], "db"))
    second = builder.build([web, db], slices, {})
    assert second[WEB] is first[WEB]
    assert second[DB].ready and not first[DB].ready
    third = builder.build([web._replace(affinity_seconds=5)], slices, {})
    assert third == {WEB: third[WEB]} and third[WEB].affinity_seconds == 5


def test_routes_follow_the_locations_of_the_nodes():
    builder = TableBuilder(NODE)
    services = [routing_table.read_service(service(internalTrafficPolicy="Local"))]
    slices = grouped(endpoint_slice([endpoint("127.23.65.2") | {"nodeName": "a"}]))
    assert builder.build(services, slices, {})[WEB].for_client("127.23.66.2").ready
    nodes = {"b": Location((ip_network("127.23.66.0/24"),))}
    assert not builder.build(services, slices, nodes)[WEB].for_client("127.23.66.2").ready


@pytest.mark.parametrize("order", [1, -1])
def test_reused_routes_settle_conflicts_as_new_ones_do(order):
    ingress = [{"ip": WEB.address}, {"ip": "10.0.0.3"}]
    made = [
        service(),
        service("balanced", DB.address) | {"status": {"loadBalancer": {"ingress": ingress}}},
        service("one", "127.23.0.11", externalIPs=[WEB.address, "10.0.0.3", "10.0.0.4"]),
        service("other", "127.23.0.12", externalIPs=["10.0.0.4"]),
    ]
    services, builder = list(map(routing_table.read_service, made[::order])), TableBuilder(NODE)
    for present in (services, services[1:], services):
        assert builder.build(present, {}, {}) == routing_table.build(present, {}, NODE, {})


def wide(ports, pods, name="web"):
    """Returns a Service and its slice."""
    listed = [{"name": f"p{number}", "port": 1000 + number} for number in range(ports)]
    behind = [endpoint(f"127.23.{65 + number // 250}.{2 + number % 250}") for number in range(pods)]
    return service(name, ports=listed), endpoint_slice(behind, name) | {"ports": listed}


@pytest.mark.parametrize("read", [routing_table.read_slice, records.read_slice])
def test_reading_a_slice_costs_its_ports_plus_its_pods(read):
    assert growth(lambda count: partial(read, wide(count, count)[1]), 20) < 11


@pytest.mark.parametrize("own_machine", [False, True])
def test_a_change_to_one_service_does_not_cost_the_ports_times_the_pods_of_another(own_machine):
    node = NODE._replace(own_machine=own_machine)

    def prepare(count):
        made, found = wide(count, count)
        services = list(map(routing_table.read_service, (made, service("db", DB.address))))
        builder, slices = TableBuilder(node), grouped(found)
        builder.build(services, slices, {})
        slices = slices | grouped(endpoint_slice([endpoint("127.23.65.2")], "db"))
        return lambda: without_unsafe(builder.step(services, slices, {}), node, builder.addresses())

    assert growth(prepare, 20) < 11


def test_a_large_service_is_built_in_steps_that_small_ones_do_not_wait_for():
    made, found = wide(200, 200)
    services = list(map(routing_table.read_service, (made, service("db", DB.address))))
    builder, last = TableBuilder(NODE), Frontend(WEB.address, 1199)
    first = builder.step(services, grouped(found), {})
    assert DB in first and last not in first and not builder.is_complete
    # Although its pods change again, the ports that have waited get their turn.
    assert len(builder.step(services, grouped(wide(200, 199)[1]), {})[last].ready) == 199
    whole = builder.build(services, grouped(found), {})
    assert whole == routing_table.build(services, grouped(found), NODE, {})
    assert builder.step(services, grouped(wide(200, 198)[1]), {}).keys() == whole.keys()


def test_the_ports_beyond_the_limit_of_one_service_are_left_out():
    made, found = wide(1001, 1000)
    builder = TableBuilder(NODE)
    builder.step([routing_table.read_service(made)], grouped(found), {})
    assert "first 1000 of the Service's 1001 ports" in builder.left_out()["default/web"]


def test_the_addresses_of_the_endpoints_do_not_hide_an_unsafe_one():
    node, builder = NODE._replace(own_machine=True), TableBuilder(NODE)
    services = list(map(routing_table.read_service, (service(), service("db", DB.address))))
    slices = grouped(
        endpoint_slice([endpoint(DB.address)], port=80),
        endpoint_slice([endpoint("127.0.0.1")], "db"),
    )
    safe = without_unsafe(builder.build(services, slices, {}), node, builder.addresses())
    assert not safe[WEB].ready and not safe[DB].ready


SIZE = 10
POD = policies.pod("web") | {"status": {"phase": "Running", "podIP": "10.44.64.2"}}
SECRET = gateways.secret()
WITH_DEFAULT = merging.HostSettings(default_certificate="default/tls")


def ingress_table(*made):
    merging.merge(map(reading.read, made), lambda _: SECRET, WITH_DEFAULT)


def policy_rules(made):
    made = made | {"spec": made["spec"] | {"podSelector": {}}}
    frontends.for_node(policies.world([made], [POD], {"default": {}}).rules, [], [])


STEPS = {
    "Ingress": ingress_table,
    "NetworkPolicy": policy_rules,
    "Service": lambda made: zone([made], []),
    "EndpointSlice": lambda made: zone([service()], [made]),
}
CHOSEN = {name: each for name, each in SPECIMENS.items() if each["kind"] in STEPS}


@pytest.mark.parametrize("specimen", CHOSEN.values(), ids=CHOSEN)
def test_ten_times_as_many_entries_cost_about_ten_times_as_much(specimen):
    specimen = specimen | {"metadata": specimen["metadata"] | {"namespace": "default"}}
    step = STEPS[specimen["kind"]]

    def grows_too_fast(path):
        base, few, many = (
            calls(partial(step, grown(specimen, path, 1 + count))) for count in (0, SIZE, 10 * SIZE)
        )
        return many - base > 13 * max(few - base, SIZE)

    step(specimen)  # Whatever is done only once.
    # A number appended to a range of addresses would make it invalid.
    paths = [path for path in collections(specimen) if "except" not in path]
    assert not list(filter(grows_too_fast, paths))


@pytest.mark.parametrize(
    "entry", [lambda _: {}, lambda host: {"hosts": [host]}], ids=["all", "one"]
)
def test_an_ingress_does_not_cost_its_hosts_times_its_tls_entries(entry):
    def prepare(count):
        hosts = [f"h{number}.test" for number in range(count)]
        made = ingress("a", *(f"{host}/ web" for host in hosts), tls=list(map(entry, hosts)))
        return partial(ingress_table, made)

    assert growth(prepare, 40) < 11


def test_a_gateway_costs_in_proportion_to_its_routes():
    def prepare(count):
        routes = [
            gateways.route(gateways.rule(f"/{each}"), key=f"r{each}") for each in range(count)
        ]
        return lambda: World(gateways.gateway(), *routes).sites()

    assert growth(prepare, 10) < 11


def test_the_frontends_of_policies_do_not_cost_calls_for_ports_times_pods():
    def prepare(count):
        rules, made = policies.world([], [], {}).rules, wide(count, count)
        return lambda: frontends.for_node(rules, policy_frontends(*made), [1, 2])

    assert growth(prepare, 20) < 11


async def test_a_slice_is_read_once_for_all_backends():
    cluster = Cluster()
    for kind, made in zip((kinds.SERVICE, kinds.ENDPOINT_SLICE), wide(200, 1), strict=True):
        cluster.put(kind, made)
    backends = Backends(NODE, cluster.informers, lambda _: None)
    first, second = (
        calls(partial(backends.resolve, ServicePort("default/web", port))) for port in (1000, 1001)
    )
    assert second < first / 5
    cluster.put(kinds.ENDPOINT_SLICE, wide(200, 2)[1])
    assert len(backends.resolve(ServicePort("default/web", 1000)).addresses) == 2
