"""The life of a ServiceCIDR."""

import asyncio

import pytest

from podling.kube.kinds import SERVICE, SERVICE_CIDR
from podling.kube.objects import conditions, errors
from podling.simulate.cluster.user import User
from tests.controlplane.controllers.simulated import simulated

PORTS = [{"port": 80}]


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
