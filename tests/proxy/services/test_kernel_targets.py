"""Which routes the kernel serves, and which it must leave to the relay."""

from dataclasses import replace
from ipaddress import IPv4Network

import pytest

from podling.firewall.service_targets import Target
from podling.proxy.services.kernel_targets import targets
from podling.proxy.services.routing_table import Endpoint, Frontend, ProxyNode, Route

PODS = IPv4Network("10.1.0.0/24")
NODE = ProxyNode("a", "192.0.2.1", dns=("10.1.0.1", 53))
CLUSTER_IP = "10.96.0.5"
READY = (Endpoint("10.1.0.5", 80),)
ROUTE = Route("default/web", "http", READY, (), 60)
SERVED = Target("default/web", "http", READY, 60)
REFUSED = SERVED._replace(endpoints=())
ELSEWHERE = ((PODS, replace(ROUTE, ready=())),)


@pytest.mark.parametrize(
    ("address", "changes", "target"),
    [
        (CLUSTER_IP, {}, SERVED),
        (CLUSTER_IP, {"ready": ()}, REFUSED),
        (CLUSTER_IP, {"by_client": ELSEWHERE}, REFUSED._replace(is_dropped=True)),
        (CLUSTER_IP, {"problem": "its address is reserved"}, None),
        (CLUSTER_IP, {"service": "default/kubernetes"}, None),
        (CLUSTER_IP, {"source_ranges": (PODS,)}, None),
        (CLUSTER_IP, {"ready": (Endpoint(*NODE.dns),)}, None),
        (CLUSTER_IP, {"ready": (*READY, Endpoint("127.0.0.1", 80))}, None),
        ("fd00::5", {}, None),
        (NODE.address, {}, None),
        (NODE.address, {"local": True}, SERVED),
    ],
)
def test_the_kernel_gets_only_the_routes_that_it_can_enforce(address, changes, target):
    frontend = Frontend(address, 80)
    assert targets({frontend: replace(ROUTE, **changes)}, NODE, PODS).get(frontend) == target


def ports_of(service, count, **changes):
    route = replace(ROUTE, service=service, ready=READY * 100, **{"affinity_seconds": 0} | changes)
    return {Frontend(service, port): route for port in range(count)}


def in_the_kernel(table):
    return {each.service for each in targets(table, NODE, PODS).values()}


def test_a_service_with_too_many_rules_is_left_to_the_relay():
    table = ports_of("a", 51) | ports_of("b", 50) | ports_of("c", 6, affinity_seconds=60)
    assert in_the_kernel(table) == {"b"}


def test_smaller_services_go_first_when_all_have_too_many_rules():
    table = {at: route for name in "jihgfedcba" for at, route in ports_of(name, 50).items()}
    assert in_the_kernel(table | ports_of("small", 1)) == {*"abcdefghi", "small"}
