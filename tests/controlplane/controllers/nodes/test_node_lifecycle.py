import asyncio

import pytest

from podling.controlplane.controllers.nodes.node_lifecycle import plan_metadata
from podling.kube import kinds
from podling.kube.objects import conditions
from podling.simulate.cluster.scenarios import specs
from podling.simulate.cluster.user import User
from tests.controlplane.controllers.simulated import simulated


@simulated(heartbeat=20)
async def test_a_lease_that_lasts_longer_than_the_grace_period_is_given_its_time(
    user: User,
) -> None:
    """The grace period is 100 s here."""

    async def ready() -> str:
        return conditions.status_of(await user.client.get(kinds.NODE, "slow"), "Ready")

    named = {"metadata": {"name": "slow"}}
    status = {"conditions": [{"type": "Ready", "status": "True"}]}
    await user.client.create(kinds.NODE, {**named, "status": status})
    lease = {**named, "spec": {"leaseDurationSeconds": 200}}
    await user.client.create(kinds.LEASE, lease, "kube-node-lease")
    await asyncio.sleep(190)
    assert await ready() == "True"
    await asyncio.sleep(20)
    assert await ready() == "Unknown"


@simulated(heartbeat=2, nodes=0)
async def test_a_silent_node_and_its_pods_get_the_conditions_of_upstream(user: User) -> None:
    status = {"conditions": [{"type": "Ready", "status": "True"}]}
    await user.create(kinds.NODE, "mute", status=status)
    await user.create(kinds.POD, "one", specs.pod(nodeName="mute"))
    await user.client.patch(kinds.POD, "one", {"status": status}, "default", subresource="status")
    await user.until_condition(kinds.POD, "one", "Ready", "False")
    assert "reason" not in conditions.of(user.state.get(kinds.POD, "one"), "Ready")
    assert conditions.of(user.state.get(kinds.NODE, "mute"), "DiskPressure")["lastHeartbeatTime"]


@pytest.mark.parametrize(
    ("most", "ttls"), [(100, "0 15"), (500, "15 30"), (1000, "30 60"), (2000, "60 300")]
)
def test_the_ttl_grows_with_the_cluster(most: int, ttls: str) -> None:
    node = {"metadata": {"labels": {"kubernetes.io/arch": "arm64"}}}
    for count, ttl in enumerate(ttls.split(), most):
        planned = plan_metadata(node, count)
        assert planned["annotations"] == {"node.alpha.kubernetes.io/ttl": ttl}
        assert planned["labels"]["beta.kubernetes.io/arch"] == "arm64"
