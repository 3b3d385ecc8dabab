"""Which requests count as a pod's failures, and the Event about them."""

import pytest
from aiohttp import web

from podling.kube import kinds
from podling.kube.objects.failing_requests import EXPECTS_HTTPS, REASON, expects_https
from podling.proxy.http_core import tls_contexts
from podling.proxy.http_core.forwarding import Finished
from podling.proxy.http_core.messages import Request
from podling.proxy.routes.failing_pods import failure
from tests.proxy.certificates import self_signed
from tests.proxy.http_core.rig import HOST
from tests.proxy.ingress.objects import ingress
from tests.proxy.objects import endpoint, endpoint_slice, service
from tests.waiting import until


@pytest.mark.parametrize(
    ("status", "problem", "seconds", "length", "expected"),
    [
        (200, "", 0, 0, ""),
        (200, "the client closed the connection", 9, 0, ""),
        (404, "", 0, 0, ""),
        (413, "too large", 0, 0, None),
        (500, "", 0, 0, "500"),
        (502, "refused", 0, 0, "502 (refused)"),
        (499, "left", 1, 0, None),
        (499, "left", 3, 0, "no answer in 3 s"),
        (499, "left", 3, 100, None),
    ],
)
def test_what_a_request_says_about_its_pod(status, problem, seconds, length, expected):
    request = Request(b"POST", b"/", b"shop", [], length)
    finished = Finished(request, None, "", status, seconds, 0, 0, None, None, 1, problem)
    assert failure(finished) == expected


async def behind_ingress(world, port, **pods):
    """Publish pods, each with its address, in place of the earlier ones."""
    listed = [
        endpoint(address) | {"targetRef": {"kind": "Pod", "name": name, "uid": f"uid-{name}"}}
        for name, address in pods.items()
    ]
    made = endpoint_slice(listed, port=port)
    if world.controller is None:
        await world.api.store(kinds.SERVICE, service())
        await world.api.store(kinds.ENDPOINT_SLICE, made)
        await world.create(ingress("shop", "shop/ web"))
    else:
        name = made["metadata"]["name"]
        await world.client.patch(kinds.ENDPOINT_SLICE, name, {"endpoints": listed}, "default")


async def broken(_request):
    return web.Response(status=500)


async def test_a_pod_that_fails_five_requests_gets_an_event_without_the_query(world):
    await behind_ingress(world, await world.rig.endpoint(handler=broken), first=HOST)
    for _ in range(5):
        await world.expect("shop/cart?token=secret", 500)
    assert await world.event("first", REASON) == (
        "5 of 5 recent requests through the Ingress shop failed; the last was GET /cart: 500"
    )


async def test_a_pod_whose_failures_another_one_hides_gets_the_event(world):
    async def resets(request):
        request.transport.abort()
        return web.Response()

    port = await world.rig.endpoint()
    runner = web.ServerRunner(web.Server(resets, access_log=None))
    await runner.setup()
    world.push_async_callback(runner.cleanup)
    await web.TCPSite(runner, "127.0.0.2", port).start()
    world.ports[port] = "web"
    await behind_ingress(world, port, good=HOST, bad="127.0.0.2")
    for _ in range(12):
        await world.expect("shop/", "web")
    assert (await world.event("bad", REASON)).endswith("GET /: it had to be sent to another pod")


async def test_a_new_pod_at_the_same_address_is_judged_anew(world):
    port = await world.rig.endpoint(handler=broken)
    for name in ("first", "second"):
        await behind_ingress(world, port, **{name: HOST})
        slices = world.informers.informer(kinds.ENDPOINT_SLICE)
        await until(lambda: f"uid-{name}" in str(slices.objects()), "the endpoint")  # noqa: B023
        for _ in range(5):
            await world.expect("shop/", 500)
        assert (await world.event(name, REASON)).startswith("5 of 5")


async def test_a_success_counts_against_the_failures(world):
    async def partly_broken(request):
        return web.Response(status=int(request.path[1:]))

    await behind_ingress(world, await world.rig.endpoint(handler=partly_broken), first=HOST)
    for status in (204, *[500] * 9):
        await world.expect(f"shop/{status}", status)
    assert (await world.event("first", REASON)).startswith("9 of 10")


async def test_a_new_pod_that_rejects_what_the_old_one_served_gets_the_event(world):
    async def forgetful(_request):
        return web.Response(status=statuses[0])

    statuses = [204]
    port = await world.rig.endpoint(handler=forgetful)
    await behind_ingress(world, port, old=HOST)
    await world.expect("shop/cart", 204)
    statuses[0] = 404
    await behind_ingress(world, port, new=HOST)

    async def is_reported():
        await world.expect("shop/cart", 404)
        events = (await world.client.list(kinds.EVENT, "default")).items
        return [each for each in events if each["reason"] == REASON]

    [event] = await until(is_reported, "the Event")
    assert event["involvedObject"]["name"] == "new"
    assert event["message"].endswith("GET /cart: 404, which was served before")


async def test_a_pod_that_drops_plain_requests_but_accepts_tls_gets_an_event(world):
    port = await world.rig.endpoint(tls=tls_contexts.serving(self_signed("web"), None))
    await behind_ingress(world, port, first=HOST)
    for _ in range(3):
        await world.expect("shop/", 502)
    assert await world.event("first", EXPECTS_HTTPS) == expects_https(port, "the Ingress shop")
