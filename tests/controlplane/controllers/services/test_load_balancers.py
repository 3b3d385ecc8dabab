"""Addresses of the pool."""

from ipaddress import IPv4Network

import pytest

from podling.controlplane.controllers.services.load_balancers import (
    AllocationError,
    may_share,
    plan_address,
)
from podling.kube.objects.meta import Object
from tests.controlplane.bench import on_bench
from tests.twin import objects as a


@pytest.mark.parametrize(
    ("spec", "current", "wanted"),
    [
        ({}, "", "10.0.0.2"),
        ({}, "10.0.0.5", None),
        ({"loadBalancerIP": "10.0.0.1"}, "10.0.0.1", None),
        ({"type": "NodePort"}, "", None),
        ({"loadBalancerClass": "example.com/other"}, "", None),
        ({"loadBalancerIP": "10.0.0.6"}, "10.0.0.5", "10.0.0.6"),
        ({"loadBalancerIP": "10.0.0.6"}, "203.0.113.1", None),
        ({"loadBalancerIP": "10.0.0.1"}, "", "loadBalancerIP 10.0.0.1 belongs to another Service"),
        ({"loadBalancerIP": "x"}, "", "loadBalancerIP x is not in the pool 10.0.0.0/29"),
    ],
)
def test_which_address_a_service_gets(spec: Object, current: str, wanted: str | None) -> None:
    status = {"loadBalancer": {"ingress": [{"ip": current}] if current else []}}
    service = {"spec": {"type": "LoadBalancer", **spec}, "status": status}
    try:
        found = plan_address(service, IPv4Network("10.0.0.0/29"), {"10.0.0.1"})
    except AllocationError as error:
        found = str(error)
    assert found == wanted


@on_bench("service", load_balancer_pool="10.3.0.1/32")
def test_a_service_waits_until_an_address_is_free(bench):
    with bench.refusing("PATCH *"):
        bench.create(a.service("one", type="LoadBalancer"))
    bench.wait(9)
    assigned = ["Normal IPAllocated: Assigned IP 10.3.0.1"]
    assert bench.told == assigned
    bench.restart()
    bench.create(a.service("two", type="LoadBalancer"))
    assert bench.told == [
        "Warning AllocationFailed: all addresses of the pool 10.3.0.1/32 are in use"
    ]
    for leaving, waiting in (("one", "two"), ("two", "one")):
        bench.change(f"Service/{waiting}", type="LoadBalancer")
        bench.change(f"Service/{leaving}", type="ClusterIP")
        assert (bench.writes, bench.told) == ([f"PATCH services/{waiting}/status"], assigned)
    ingress = [{"ip": "10.3.0.1", "ipMode": "VIP"}]
    assert bench.sent("*")[0]["status"] == {"loadBalancer": {"ingress": ingress}}


def sharing(name, protocol, key="dns", annotation="metallb.io/allow-shared-ip", **spec):
    spec = {"loadBalancerIP": "10.3.0.1", "ports": [{"port": 53, "protocol": protocol}]} | spec
    service = a.service(name, type="LoadBalancer", **spec)
    service["metadata"]["annotations"] = {annotation: key}
    return service


LOCAL = {"externalTrafficPolicy": "Local"}


@pytest.mark.parametrize(
    ("first", "second", "is_shared"),
    [
        ({}, {"annotation": "metallb.universe.tf/allow-shared-ip", "selector": {"a": "b"}}, True),
        (LOCAL, LOCAL, True),
        (LOCAL, LOCAL | {"selector": {"a": "b"}}, False),
        (LOCAL | {"selector": {}}, LOCAL | {"selector": {}}, False),
        (LOCAL, {}, False),
        ({}, {"key": "other"}, False),
        ({"key": ""}, {"key": ""}, False),
        ({}, {"ports": [{"port": 53}]}, False),
        ({}, {"loadBalancerIP": ""}, False),
    ],
)
@on_bench("service", load_balancer_pool="10.3.0.1/32")
def test_services_share_an_address_on_request(bench, first, second, is_shared):
    bench.create(sharing("tcp", "TCP", **first))
    bench.create(sharing("udp", "UDP", **second))
    assert ("Normal IPAllocated: Assigned IP 10.3.0.1" in bench.told) == is_shared


def test_services_of_different_namespaces_share_no_address():
    other = sharing("udp", "UDP")
    other["metadata"]["namespace"] = "other"
    assert not may_share(sharing("tcp", "TCP"), other)
