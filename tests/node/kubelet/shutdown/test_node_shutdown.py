"""How long a shutdown waits for pods and for their last statuses."""

import pytest

from podling.node.kubelet.shutdown.node_shutdown import ShutdownPolicy
from tests.node.kubelet.builders import pod
from tests.node.kubelet.virtual_node import now, on_virtual_node


@on_virtual_node
async def test_a_runtime_that_hangs_holds_up_each_group_for_its_share_and_a_margin(node):
    await node.start(shutdown=ShutdownPolicy(8.5, 3))
    await node.run(pod())
    node.wire.delays["StopContainer"] = 9999
    began = now()
    await node.kubelet.shutdown.run()
    assert now() - began == pytest.approx((5.5 + 2) + (3 + 2))
    assert node.wire.requests("StopContainer")[0].timeout == 5


@on_virtual_node
async def test_an_api_server_that_is_gone_holds_up_a_shutdown_for_two_seconds(node):
    await node.run(pod())
    node.api.down = True
    began = now()
    await node.kubelet.shutdown.run()
    assert now() - began == pytest.approx(2, abs=0.02)
    assert not node.runtime.running("web")
