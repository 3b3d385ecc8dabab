"""Addresses of the pool."""

from ipaddress import IPv4Network

import pytest

from podling.controlplane.controllers.services.load_balancers import AllocationError, plan_address
from podling.kube import kinds
from podling.kube.objects.meta import Object
from tests.controlplane.controllers.world import World


@pytest.mark.parametrize(
    ("spec", "current", "wanted"),
    [
        ({}, "", "10.0.0.2"),
        ({}, "10.0.0.5", None),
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


async def test_a_service_waits_until_an_address_is_free(cluster: World) -> None:
    async def holders_are(*names: str) -> bool:
        services = await cluster.list(kinds.SERVICE)
        return names == tuple(
            s["metadata"]["name"] for s in services if s["status"]["loadBalancer"]
        )

    async def reported() -> bool:
        return any(one["reason"] == "AllocationFailed" for one in await cluster.list(kinds.EVENT))

    spec = {"type": "LoadBalancer", "ports": [{"port": 80}]}
    for name in "ab":
        await cluster.make(kinds.SERVICE, {"metadata": {"name": name}, "spec": spec})
        await cluster.until("a has the only address", lambda: holders_are("a"))
    await cluster.until("an Event says that b has none", reported)
    await cluster.patch(kinds.SERVICE, "a", {"spec": {"type": "ClusterIP"}})
    await cluster.until("b has it", lambda: holders_are("b"))
