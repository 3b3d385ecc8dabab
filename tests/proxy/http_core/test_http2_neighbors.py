"""One stream of an HTTP/2 connection does not harm the others."""

import grpc
import pytest
from h2.events import ResponseReceived, StreamEnded

from podling.proxy.http_core.table import Match, Protocol
from tests.aiokit.rpc.frames import FrameClient
from tests.proxy.http_core.raw_clients import Client
from tests.proxy.http_core.rig import HOST, rule, to
from tests.waiting import until


async def test_too_many_headers_get_431(rig):
    await rig.endpoint()
    rig.serve()
    client = Client(*await rig.connect())
    assert (await client.response(client.begin("/", *[("a", "b")] * 300)))[0] == 431
    assert (await client.response(client.begin()))[0] == 200


@pytest.mark.parametrize("sender", ["client", "endpoint"])
async def test_oversized_metadata_fails_only_its_call(rig, sender):
    large = [("large", "x" * 200_000)]

    async def repeat(requests, context):
        async for request in requests:
            if request == b"endpoint":
                context.set_trailing_metadata(large)
            yield request

    methods = {"Repeat": grpc.stream_stream_rpc_method_handler(repeat)}
    server = grpc.aio.server(handlers=[grpc.method_handlers_generic_handler("test", methods)])
    rig.add("web", server.add_insecure_port(f"{HOST}:0"))
    await server.start()
    rig.push_async_callback(server.stop, None)
    rig.serve()
    async with grpc.aio.insecure_channel(
        f"{HOST}:{rig.number}", [("grpc.enable_http_proxy", 0)]
    ) as opened:
        beside = opened.stream_stream("/test/Repeat")()
        await beside.write(b"1")
        assert await beside.read() == b"1"

        once = opened.unary_unary("/test/Repeat")
        call = once(sender.encode(), metadata=large if sender == "client" else ())

        assert await call.code() != grpc.StatusCode.OK
        await beside.write(b"2")
        assert await beside.read() == b"2"
        await beside.done_writing()
        assert await beside.code() == grpc.StatusCode.OK


async def test_a_small_response_overtakes_a_large_one(rig):
    for name, size in (("large", 1 << 20), ("small", 1)):
        await rig.saying(
            b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % size + bytes(size), name
        )
    rig.serve(
        *(
            rule(match=Match(f"/{name}"), backends=(to(name, protocol=Protocol.HTTP1),))
            for name in ("large", "small")
        )
    )
    client = FrameClient(*await rig.connect(), window=1 << 30)
    client.ask("/large")
    while client.h2.inbound_flow_control_window:
        await client.read()
    small = client.ask("/small")
    await client.event(small, ResponseReceived)
    await until(lambda: rig.finished, "the small response waits in the proxy")
    client.h2.increment_flow_control_window(1 << 15)

    await client.event(small, StreamEnded)
