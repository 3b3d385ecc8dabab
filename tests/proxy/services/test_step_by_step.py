"""After each change, a running proxy has the table and the listeners of a new one."""

from random import Random

import pytest

from podling.proxy.services.routing_table import ProxyNode
from tests.proxy.changes import Cluster
from tests.proxy.services.stand_ins import Proxy
from tests.waiting import until


async def assert_same(running, new, change):
    await until(lambda: new.offloaded)
    table = new.mesh.table
    await until(
        lambda: running.mesh.table == table, change, lambda: f"{running.mesh.table}\n{table}"
    )
    served = {at for at, route in table.items() if route.endpoints}
    assert running.sockets.held.keys() == new.sockets.held.keys() == served, change
    assert running.sockets.internal == {at for at in served if table[at].for_own_pods}, change
    assert {each[2] for each in new.events} <= {each[2] for each in running.events}, change
    for at in served:
        if at.protocol == "TCP":
            arrival = await running.mesh.arrival_at(running.sockets.held[at])
            assert (arrival.frontend, arrival.balancer.route) == (at, table[at]), change


@pytest.mark.ci
@pytest.mark.parametrize(("seed", "own_machine"), [(0, False), (2, True)])
async def test_a_running_proxy_serves_what_a_new_one_does(seed, own_machine):
    rng, cluster, node = Random(seed), Cluster(), ProxyNode("a", "127.23.254.1", own_machine)
    async with Proxy(cluster, node) as running:
        for _ in range(80):
            change = cluster.change(rng)
            async with Proxy(cluster.listed(), node) as new:
                await assert_same(running, new, change)
