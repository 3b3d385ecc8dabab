import asyncio
import random
from types import SimpleNamespace

from podling.controlplane.controllers.nodes.first_kubelet import AfterFirstKubelet
from podling.kube import kinds
from podling.kube.control.informer import InformerFactory
from tests.controlplane.controllers.simulated import simulated


@simulated(nodes=0, max_nodes=0)
async def test_a_controller_is_held_back_until_a_node_has_a_lease(user):
    started = []

    class Controller:
        name = "test"

        async def start(self):
            started.append(True)

        async def stop(self):
            pass

    informers = InformerFactory(user.client, random.Random(0))
    held = AfterFirstKubelet(SimpleNamespace(informers=informers), Controller())
    await informers.start()
    await held.start()
    await user.create(kinds.NODE, "made-by-a-test")
    await asyncio.sleep(10)
    assert not started
    await user.client.create(kinds.LEASE, {"metadata": {"name": "real"}}, "kube-node-lease")
    await asyncio.sleep(1)
    assert started
    await held.stop()
    await informers.stop()
