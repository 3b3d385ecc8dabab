"""However many pods a node has, its event loop soon comes round to its heartbeats."""

import asyncio
from dataclasses import replace

import pytest

from podling.node.kubelet.logs.termination_messages import TerminationMessages
from podling.node.kubelet.pods.sync_turns import AT_ONCE
from tests.node.kubelet.builders import pod
from tests.node.kubelet.virtual_node import on_virtual_node


@pytest.mark.ci
@on_virtual_node
async def test_a_restarted_kubelet_syncs_all_pods_but_few_in_each_round(node) -> None:
    synced, this_round, sizes = set(), [], []

    class Counting(TerminationMessages):
        def add_to(self, pod, runtime):
            if not this_round:
                asyncio.get_running_loop().call_soon(this_round.clear)
            this_round.append(runtime.uid)
            synced.add(runtime.uid)
            sizes.append(len(this_round))
            return runtime

    for number in range(AT_ONCE + 3):
        wanted = pod()
        await node.run(wanted | {"metadata": wanted["metadata"] | {"name": f"p{number}"}}, 0)
    await asyncio.sleep(5)
    await node.stop()
    node.parts = replace(node.parts, messages=Counting)
    await node.start()
    await asyncio.sleep(5)
    assert (len(synced), max(sizes)) == (AT_ONCE + 3, AT_ONCE)
