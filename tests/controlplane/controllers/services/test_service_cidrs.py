"""The life of a ServiceCIDR."""

import asyncio

import pytest

from podling.kube.kinds import SERVICE, SERVICE_CIDR
from podling.kube.objects import conditions, errors
from podling.tools.simulate.cluster.user import User
from tests.controlplane.bench import on_bench
from tests.controlplane.controllers.simulated import simulated
from tests.twin import objects as a

PORTS = [{"port": 80}]


@pytest.mark.ci
@simulated()
async def test_a_range_stays_until_no_service_depends_on_it(user: User) -> None:
    def reason() -> str:
        return (conditions.of(user.state.get(SERVICE_CIDR, "more"), "Ready") or {}).get(
            "reason", ""
        )

    await user.create(SERVICE_CIDR, "more", {"cidrs": ["10.9.0.0/24"]})
    await user.until_condition(SERVICE_CIDR, "more", "Ready")
    await user.create(SERVICE, "a", {"clusterIP": "10.9.0.7", "ports": PORTS})
    await user.client.delete(SERVICE_CIDR, "more")
    await asyncio.sleep(120)
    assert reason() == "Terminating"
    late = {"metadata": {"name": "b"}, "spec": {"clusterIP": "10.9.0.8", "ports": PORTS}}
    with pytest.raises(errors.Invalid, match="not in the valid range"):
        await user.client.create(SERVICE, late, "default")
    await user.create(SERVICE_CIDR, "wider", {"cidrs": ["10.9.0.0/16"]})
    await user.until_count(SERVICE_CIDR, "more", 0)
    await user.client.delete(SERVICE_CIDR, "wider")
    await user.delete(SERVICE, "a")
    await user.until_count(SERVICE_CIDR, "wider", 0)


@on_bench("service-cidr-controller", routed_service_blocks=[("10.7.0.0", "10.7.0.255")])
def test_only_a_range_that_the_cluster_routes_is_ready(bench):
    for name, cidr, state in (
        ("inside", "10.7.0.0/24", "True Ready"),
        ("beyond", "10.7.0.0/23", "False NotRoutable"),
    ):
        bench.create(a.thing("ServiceCIDR", name, spec={"cidrs": [cidr]}))
        assert bench.conditions(f"ServiceCIDR/{name}") == {"Ready": state}
    bench.restart()
    assert not bench.writes
    bench.delete("ServiceCIDR/inside")
    bench.wait(8)
    bench.restart()
    bench.rests_for(1)
    assert not bench.remembers("inside")


@on_bench("service-cidr-controller")
def test_an_address_of_either_family_keeps_a_range_and_one_outside_does_not(bench):
    parent = {"parentRef": {"group": "example.com", "resource": "things", "name": "one"}}
    bench.create(
        a.thing("ServiceCIDR", spec={"cidrs": ["10.7.0.0/24", "fd00::/112"]}),
        *(a.thing("IPAddress", name, spec=parent) for name in ("10.7.0.9", "10.8.0.9")),
    )
    bench.delete("ServiceCIDR/web")
    bench.wait(10)
    assert bench.conditions("ServiceCIDR/web") == {"Ready": "False Terminating"}
    bench.delete("IPAddress/10.7.0.9")
    assert not bench.all("ServiceCIDR/web")
