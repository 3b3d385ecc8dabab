from podling.kube import kinds
from podling.kube.client.client import Client
from tests.controlplane.scheduler.objects import node, pod
from tests.controlplane.scheduler.rig import bound, make, scheduling_with


async def test_bare_pods_are_spread_only_by_a_service(client: Client) -> None:
    served, other = {"app": "web"}, {"app": "db"}
    spec = {"selector": served, "ports": [{"port": 80}]}
    await client.create(kinds.SERVICE, {"metadata": {"name": "web"}, "spec": spec}, "default")
    await make(client, node("n1"), node("n2"), pod("big", requests={"cpu": "1"}, nodeName="n2"))
    await make(
        client, pod("a", labels=served, nodeName="n1"), pod("b", labels=other, nodeName="n1")
    )
    async with scheduling_with(client) as informers:
        await informers.wait_synced()
        await make(client, pod("web", labels=served), pod("db", labels=other))
        await bound(client, web="n2", db="n1")
