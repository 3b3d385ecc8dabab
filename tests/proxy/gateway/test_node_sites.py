from functools import partial

from tests.ports import free_ports
from tests.proxy.gateway.cluster import Cluster, status_of
from tests.proxy.gateway.objects import crd, gateway, https, listener, route, secret
from tests.waiting import becomes


def redirecting(status: int):
    return route(
        {"filters": [{"type": "RequestRedirect", "requestRedirect": {"statusCode": status}}]}
    )


async def test_routes_are_served_whenever_their_crd_is_installed(cluster: Cluster):
    (port,) = free_ports(1)
    await cluster.install("GatewayClass", "Gateway")
    await cluster.create(main := gateway(listener(port=port)))
    ask = partial(status_of, await cluster.address(), port)
    for status in (301, 302):
        await becomes(ask, 404)
        await cluster.install("HTTPRoute")
        await cluster.create(site := redirecting(status))
        await becomes(ask, status)
        await cluster.has(site, "Accepted", "Accepted")
        await cluster.uninstall("HTTPRoute")
    await cluster.delete(main)
    await becomes(ask, 0)


async def test_an_older_version_is_served_and_an_upgrade_fails_no_request(cluster: Cluster):
    (port,) = free_ports(1)
    cluster.version = "v1beta1"
    await cluster.install("GatewayClass", "Gateway", "HTTPRoute")
    await cluster.create(gateway(listener(port=port)), site := redirecting(301))
    address, seen = await cluster.address(), set()

    async def ask() -> int:
        seen.add(status := await status_of(address, port))
        return status

    await becomes(ask, 301)
    seen.clear()
    for name in ("Gateway", "HTTPRoute"):
        upgraded = crd(name, ["v1", "v1beta1"])
        upgraded["spec"]["versions"][1]["served"] = False
        await cluster.patch(upgraded, {"spec": upgraded["spec"]})
    cluster.version = "v1"
    await cluster.shows(site, bool, True)
    await cluster.patch(site, {"spec": redirecting(302)["spec"]})
    await becomes(ask, 302)
    assert seen <= {301, 302}


async def test_a_listener_stays_open_while_it_changes_to_another_secret(cluster: Cluster):
    (port,) = free_ports(1)
    await cluster.install("GatewayClass", "Gateway")
    await cluster.create(secret("old", "shop.test"), secret("new", "shop.test", "new.test"))
    await cluster.create(main := gateway(https("https", "old", port=port)))
    ask = partial(status_of, await cluster.address(), port)
    await becomes(partial(ask, "shop.test"), 404)
    await cluster.patch(main, {"spec": {"listeners": [https("https", "new", port=port)]}})

    async def has_changed() -> bool:
        assert await ask("shop.test") == 404
        return await ask("new.test") == 404

    await becomes(has_changed, True)
