"""Requests wait while the pods of their Service are being replaced."""

import asyncio

import pytest
from aiohttp import web

from podling.proxy.http_core import holds
from podling.proxy.http_core.balancing import Balancers, Endpoints
from podling.proxy.http_core.table import Match
from tests.proxy.http_core.rig import HOST, echo, rule
from tests.waiting import until


def begin(request):
    return asyncio.ensure_future(request)  # noqa: TID251 - Each test awaits it.


def tell(rig, service="web", *, is_replacing=True):
    rig.forwarding.holds.changed(
        service, is_replacing=is_replacing, is_settled=lambda: bool(rig.services.get(service))
    )


async def held(rig, count):
    await until(lambda: rig.forwarding.in_progress == count, f"{count} requests in progress")


async def successor(rig, handler=echo):
    rig.set_endpoints("web", [])
    await rig.endpoint(handler=handler)
    tell(rig, is_replacing=False)


@pytest.mark.parametrize("size", [0, 10, 3 * holds.BODY_BYTES])
@pytest.mark.parametrize("old_pod_refuses", [False, True])
async def test_a_held_request_reaches_the_new_pod_whole(rig, size, old_pod_refuses):
    async def length(request):
        return web.json_response(len(await request.content.read()))

    if old_pod_refuses:
        rig.refusing()
    rig.serve()
    tell(rig)
    request = begin(rig.echoed(method="POST", data=_pieces(size)))
    await until(lambda: rig.forwarding.holds._waiting)
    await successor(rig, length)
    assert await request == size


async def _pieces(size):
    yield b"x" * size


async def test_only_a_service_whose_pods_are_being_replaced_holds_requests(rig):
    rig.serve()
    tell(rig, "other")
    assert (await rig.fetch()).status == 503
    tell(rig)
    tell(rig, is_replacing=False)  # The move has ended, and the pod is starting.
    request = begin(rig.fetch())
    await held(rig, 1)
    await successor(rig)
    assert (await request).status == 200
    rig.set_endpoints("web", [])
    tell(rig, is_replacing=False)
    assert (await rig.fetch()).status == 503


async def test_a_request_waits_if_the_policies_have_already_forgotten_the_old_pod(rig):
    old = rig.refusing()
    rig.forwarding.allows = lambda _, endpoint: endpoint[1] != old
    rig.serve()
    tell(rig)
    request = begin(rig.fetch())
    await until(lambda: rig.forwarding.holds._waiting or request.done())
    await successor(rig)
    assert (await request).status == 200


async def test_a_request_is_held_only_for_a_time_and_its_error_names_no_address(rig):
    rig.set_limits(hold=0.05)
    port = rig.refusing()
    rig.serve()
    tell(rig)
    response = await rig.fetch()
    assert response.status == 502 and rig.finished[0].seconds >= 0.04
    assert not any(each.encode() in response.body for each in (HOST, str(port)))


async def test_a_request_whose_client_has_left_is_never_sent(rig):
    rig.serve()
    tell(rig)
    _, writer = await rig.connect()
    body = b"x" * 400_000
    writer.write(b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body))
    await held(rig, 1)
    writer.close()
    await held(rig, 0)
    await successor(rig)
    assert (await rig.fetch()).status == 200
    assert [(each.status, each.attempts) for each in rig.finished] == [(499, 0), (200, 1)]


async def test_only_an_idempotent_request_waits_after_the_old_pod_has_received_it(rig):
    async def stop(_reader, _writer):
        rig.set_endpoints("web", [])

    rig.serve()
    tell(rig)
    await rig.scripted(stop)
    assert (await rig.fetch(method="POST")).status == 502
    await rig.scripted(stop)
    request = begin(rig.fetch())
    await until(lambda: rig.forwarding.holds._waiting)
    await successor(rig)
    assert (await request).status == 200


@pytest.mark.parametrize("limit", [{"held_requests": 2}, {"held_bytes": 50_000}])
async def test_a_route_beyond_its_limits_leaves_room_for_others(rig, limit):
    def post(path):
        return begin(rig.fetch(path, "POST", data=b"x" * 10_000))

    rig.set_limits(**limit)
    rig.serve(rule(name="other", match=Match("/other")), rule())
    tell(rig)
    requests = [post("/"), post("/")]
    await held(rig, 2)
    assert (await post("/")).body == b"too many requests are waiting for the backend\n"
    requests.append(post("/other"))
    await held(rig, 3)
    await successor(rig)
    assert [each.status for each in await asyncio.gather(*requests)] == [200] * 3
    assert not (rig.forwarding.holds._routes or rig.forwarding.holds._size)


async def test_a_stopping_pod_gets_what_cannot_be_repeated_only_as_a_last_resort(rig):
    stopping = Endpoints(((HOST, await rig.endpoint()),), are_stopping=True)
    rig.forwarding.balancers = Balancers(lambda _: stopping)
    rig.set_limits(hold=0.1)
    rig.serve()
    tell(rig)
    request = begin(rig.fetch(method="POST"))
    await until(lambda: rig.finished or rig.forwarding.holds._waiting)
    assert (await rig.fetch()).status == (await request).status == 200
    assert next(it.seconds for it in rig.finished if it.request.method == b"POST") >= 0.09


async def test_the_repeats_of_a_request_are_not_spent_before_the_pod_is_known_to_stop(rig):
    await rig.saying(b"")
    rig.serve()
    tell(rig)
    request = begin(rig.fetch())
    await until(lambda: rig.finished or rig.forwarding.holds._waiting)
    await successor(rig)
    assert (await request).status == 200
