from random import Random

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.control.partitioned_informers import PartitionedInformers
from podling.tools.simulate.api_server import MemoryApiServer
from tests.waiting import until


async def test_each_informer_gets_its_own_objects_from_lists_and_from_the_watch(
    server: MemoryApiServer, client: Client, rng: Random
) -> None:
    async def create(name: str, node: str) -> None:
        spec = {"nodeName": node, "containers": [{"name": "app", "image": "app"}]}
        await client.create(kinds.POD, {"metadata": {"name": name}, "spec": spec}, "default")

    def keys(node: str) -> list[str] | None:
        informer = informers.informer(kinds.POD, field_selector=f"spec.nodeName={node}")
        return informer.keys() if informer.synced else None

    informers = PartitionedInformers(client, rng, {kinds.POD: "spec.nodeName"})
    await create("listed", "a")
    await create("unbound", "")
    assert keys("a") is None
    await informers.start()
    try:
        await create("watched", "b")
        await until(lambda: keys("b") == ["default/watched"], "the pod of b")
        assert (keys("a"), keys("c")) == (["default/listed"], [])
        server.break_watches()
        await client.delete(kinds.POD, "listed", "default", grace_period_seconds=0)
        server.compact()
        await until(lambda: keys("a") == [], "the pod of a to go")
    finally:
        await informers.stop()
