"""Clients and endpoints that break off at random never get or cause another request's response."""

import asyncio
import contextlib
from random import Random

import aiohttp
import pytest
from aiohttp import web

from podling.proxy.http_core.table import (
    Fault,
    Match,
    Mirror,
    PathChange,
    PathType,
    Protocol,
    Retry,
    Rewrite,
    Timeouts,
)
from tests.properties import examples
from tests.proxy.http_core.rig import rule, to
from tests.waiting import until

SIZES = 0, 1, 3000, 70_000, 400_000


def rough_endpoint(rng):
    """Return a handler that responds with the request's name, repeated as often as it asks."""

    async def handle(request):
        name, size = request.query["name"].encode(), int(request.query["size"])
        fate = rng.choice(["well"] * 6 + ["early", "503", "dies", "dies later"])
        if fate != "early":
            with contextlib.suppress(OSError):
                await request.read()
        if fate == "503":
            return web.Response(status=503)
        response = web.StreamResponse()
        response.content_length = rng.choice([None, size])
        with contextlib.suppress(OSError):
            if fate != "dies":
                await response.prepare(request)
                body = (name * size)[:size]
                await response.write(body[: size // 2] if fate == "dies later" else body)
        if fate.startswith("dies") and request.transport:
            request.transport.abort()
        return response

    return handle


@pytest.mark.ci
async def test_every_complete_response_belongs_to_its_request(rig):
    rng, outcomes = Random(0), []
    for service in ("web", "web", "copy"):
        await rig.endpoint(service, rough_endpoint(rng))
    rig.refusing()
    once_more = Rewrite(path=PathChange(PathType.PREFIX, "/"))
    rig.serve(
        rule(
            match=Match("/h2"), rewrite=once_more, backends=(to("itself", protocol=Protocol.HTTP2),)
        ),
        rule(match=Match("/retry"), retry=Retry(), timeouts=Timeouts(attempt=0.02)),
        rule(match=Match("/mirror"), mirrors=(Mirror(to("copy")),)),
        rule(match=Match("/late"), fault=Fault(0.001, 1), body_limit=100_000),
        rule(),
    )
    rig.add("itself", rig.number)

    async def one(name):
        size, method = rng.choice(SIZES), rng.choice(["GET", "PUT", "POST", "HEAD"])
        path = rng.choice(["", "/h2"]) + rng.choice(["/", "/retry", "/mirror", "/late"])
        data = bytes(rng.choice(SIZES)) if method.startswith("P") else None
        options = {"data": data, "chunked": rng.choice([None, True]) if data else None}
        with contextlib.suppress(aiohttp.ClientError, TimeoutError, OSError):
            async with asyncio.timeout(rng.choice([None, None, 0.001, 0.005])):
                response = await rig.fetch(f"{path}?name={name}&size={size}", method, **options)
            if response.status == 200 and method != "HEAD":
                assert response.body == (name * size)[:size].encode(), (path, method, size)
            outcomes.append(response.status)

    async def client(number):
        for turn in range(examples(100)):
            await one(f"{number}.{turn}-")

    await asyncio.gather(*map(client, range(8)))
    await until(lambda: not rig.forwarding.in_progress, "no request is left")
    assert 200 in outcomes
    assert set(outcomes) <= {200, 413, 502, 503, 504}
