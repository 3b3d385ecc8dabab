"""A test's Nodes are left alone until a kubelet registers."""

import asyncio

from tests.controlplane.bench import on_bench
from tests.twin import objects as a


@on_bench("")
def test_nodes_get_no_network_until_one_has_a_lease(bench):
    bench.create(a.node("a"), a.thing("Lease"))
    assert not bench.writes
    bench.stop()
    assert not [task for task in bench.run(tasks()) if "wait-for-kubelet" in task.get_name()]
    bench.start()
    bench.create(a.meta(a.thing("Lease"), namespace="kube-node-lease"))
    assert bench.writes == ["PATCH nodes/node-a"]


async def tasks():
    return asyncio.all_tasks()
