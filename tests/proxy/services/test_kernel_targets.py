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
