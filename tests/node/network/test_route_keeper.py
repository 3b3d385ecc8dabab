from contextlib import closing
from pathlib import Path

import pytest

from podling.node.network import preflight
from podling.node.network.kernel.namespaces import set_sysctls
from podling.node.network.pod_network import BridgeNetwork
from podling.node.network.route_keeper import RouteKeeper
from tests.node.network import judges
from tests.node.network.conftest import PODS, ip


@pytest.fixture(autouse=True)
async def _keeper(router, loop):
    """It has made its first check, so only a notification wakes it."""
    network = BridgeNetwork(router, [str(PODS)])
    with closing((await network.attach("a", own_namespace=True)).namespace):
        await (keeper := RouteKeeper(network)).start()
        await loop.advance(10)
        yield
        await keeper.stop()


@pytest.mark.parametrize("damage", ["link set podling10-44 down", "address flush podling10-44"])
async def test_lost_routes_come_back_after_a_second(router, loop, caplog, damage):
    before = judges.routes()
    ip(damage)
    await loop.advance(0.9)
    assert judges.routes() != before
    await loop.advance(0.1)
    assert judges.routes() == before
    await loop.advance(10)
    assert caplog.messages == ["restored the machine's missing routes to pods"]
    preflight.check(router)


async def test_forwarding_comes_back(loop):
    set_sysctls({"ipv4/ip_forward": 1})
    set_sysctls({"ipv4/ip_forward": 0})
    await loop.advance(1)
    assert judges.sysctl("ipv4/conf/podling10-44/forwarding") == "1"


async def test_a_deleted_link_is_reported_once(loop, caplog):
    ip("link delete podling10-44")
    await loop.advance(60)
    assert caplog.messages == [
        "cannot restore the routes to pods: link podling10-44 was deleted; "
        "run `podling down`, `podling up`"
    ]


async def test_the_bridge_filter_is_off_again_within_five_seconds(router, loop):
    def settings():  # There is none on a kernel without the module.
        return [each.read_text() for each in Path("/proc/sys/net").glob(name)]

    name = "bridge/bridge-nf-call-iptables"
    for _ in range(3):
        with router.namespace.entered():
            set_sysctls({name: 1})
        await loop.advance(5)
        with router.namespace.entered():
            assert "1\n" not in settings()
