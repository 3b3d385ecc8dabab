"""HTTP/2 and gRPC, judged by the clients and servers of h2 and grpcio."""

import asyncio
import contextlib
import json

import grpc
import h2.config
import h2.connection
import h2.events
import pytest
from h2.settings import SettingCodes

from podling.proxy.http_core import limits
from podling.proxy.http_core.table import Ejection, Match, Protocol, Timeouts
from tests.proxy.http_core.raw_clients import Client
from tests.proxy.http_core.rig import HOST, never, rule, to, until_blocked
from tests.waiting import until


async def test_http2_becomes_http1_with_one_cookie_header_and_chunks(rig):
    await rig.endpoint()
    rig.serve()
    client = Client(*await rig.connect())
    number = client.begin("/a?b", ("cookie", "a=1"), ("cookie", "b=2"), method="POST", end=False)
    client.h2.send_data(number, b"hello", end_stream=True)
    status, body = await client.response(number)
    seen = json.loads(body)
    assert (status, seen["target"], seen["body"]) == (200, "/a?b", "hello")
    assert (seen["headers"]["cookie"], seen["headers"]["host"]) == ("a=1; b=2", "a")


@pytest.mark.parametrize(
    ("path", "header"),
    [
        ("/", ("a", "b\r\nc: d")),
        ("/", ("content-length", "3")),
        ("/ HTTP/1.1\r\na: b", ("a", "b")),
        ("/?a b", ("a", "b")),
        ("/", ("a b", "c")),
    ],
)
async def test_what_http1_would_read_differently_is_refused(rig, path, header):
    await rig.endpoint()
    rig.serve()
    client = Client(*await rig.connect())
    assert (await client.response(client.begin(path, header)))[0] in (None, 400)
    assert (await client.response(client.begin()))[0] == 200


async def test_a_stream_that_is_not_read_holds_up_only_its_own_endpoint(rig):
    sent = asyncio.Future()

    async def flood(_reader, writer):
        writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
        sent.set_result(await until_blocked(writer, bytes(1 << 16), 256 << 20))

    await rig.scripted(flood, "flood")
    await rig.endpoint()
    rig.serve(rule("flood", match=Match("/flood")), rule())
    client = Client(*await rig.connect())
    client.begin("/flood")
    client.flush()
    assert await sent < 64 << 20
    assert (await client.response(client.begin()))[0] == 200


async def test_a_response_that_breaks_off_resets_its_stream(rig):
    await rig.saying(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n")
    rig.serve()
    client = Client(*await rig.connect())
    assert (await client.response(client.begin()))[0] is None


async def test_a_flood_of_resets_ends_its_connection_and_no_other(rig):
    await rig.scripted(never, "slow")
    await rig.endpoint()
    rig.serve(rule("slow", match=Match("/slow")), rule())
    client = Client(*await rig.connect())
    for _ in range(1500):
        client.h2.reset_stream(client.begin("/slow"))
    client.flush()
    with contextlib.suppress(ConnectionResetError):
        await client.reader.read()
    assert len(rig.finished) < limits.STREAMS
    assert len(rig.forwarding.pools) <= limits.STREAMS
    assert (await rig.fetch()).status == 200


async def grpc_endpoint(rig, name, *, broken=False):
    async def who(request, context):
        context.set_trailing_metadata([("served-by", name)])
        if broken or request == b"fail":
            await context.abort(
                grpc.StatusCode.INTERNAL if broken else grpc.StatusCode.NOT_FOUND, "no"
            )
        return name.encode() + request

    async def repeat(requests, _context):
        async for request in requests:
            yield request

    methods = {
        "Who": grpc.unary_unary_rpc_method_handler(who),
        "Repeat": grpc.stream_stream_rpc_method_handler(repeat),
    }
    server = grpc.aio.server(handlers=[grpc.method_handlers_generic_handler("test", methods)])
    rig.add("web", server.add_insecure_port(f"{HOST}:0"))
    await server.start()
    rig.push_async_callback(server.stop, None)
    return server


def channel(rig):
    return grpc.aio.insecure_channel(f"{HOST}:{rig.number}", [("grpc.enable_http_proxy", 0)])


async def test_grpc_calls_on_one_connection_are_balanced_and_keep_their_trailers(rig):
    rig.set_limits(requests=500)  # The default follows the limit of open files, which nodes raise.
    for name in "ab":
        await grpc_endpoint(rig, name)
    rig.serve()
    async with channel(rig) as opened:
        who = opened.unary_unary("/test/Who")
        answers = await asyncio.gather(*(who(b"") for _ in range(250)))
        assert answers.count(b"a") == answers.count(b"b")
        call = who(b"fail")
        assert await call.code() == grpc.StatusCode.NOT_FOUND
        assert (await call.trailing_metadata())["served-by"] in "ab"
        assert (
            await opened.unary_unary("/test/Missing")(b"").code() == grpc.StatusCode.UNIMPLEMENTED
        )
    assert len(rig.forwarding.pools) <= 4


async def test_grpc_streams_large_messages_in_both_directions(rig):
    await grpc_endpoint(rig, "a")
    rig.serve(rule(timeouts=Timeouts(idle=0.001)))
    async with channel(rig) as opened:
        call = opened.stream_stream("/test/Repeat")()
        for message in (b"small", bytes(3 << 20), b"small"):
            await call.write(message)
            assert await call.read() == message
        await call.done_writing()
        assert await call.code() == grpc.StatusCode.OK


async def test_the_proxys_own_errors_reach_grpc_as_codes(rig):
    rig.serve(rule(match=Match("/test")))
    async with channel(rig) as opened:
        call = opened.unary_unary("/test/Who")(b"")
        assert await call.code() == grpc.StatusCode.UNAVAILABLE
        assert await call.details() == "the backend has no ready endpoint"
        assert await opened.unary_unary("/other/Who")(b"").code() == grpc.StatusCode.UNIMPLEMENTED


async def test_grpc_errors_eject_an_endpoint(rig):
    await grpc_endpoint(rig, "a")
    await grpc_endpoint(rig, "b", broken=True)
    rig.serve(rule(ejection=Ejection(failures=2, seconds=60)))
    async with channel(rig) as opened:
        codes = [await opened.unary_unary("/test/Who")(b"").code() for _ in range(10)]
    assert codes.count(grpc.StatusCode.INTERNAL) == 2


async def test_an_endpoint_that_shuts_down_gracefully_fails_no_call(rig):
    leaving = await grpc_endpoint(rig, "a")
    await grpc_endpoint(rig, "b")
    rig.serve()
    async with channel(rig) as opened:
        who = opened.unary_unary("/test/Who")
        assert {await who(b"") for _ in range(2)} == {b"a", b"b"}
        await leaving.stop(30)
        await until(lambda: len(rig.forwarding.pools) == 1, "its connection has ended")
        assert {await who(b"") for _ in range(4)} == {b"b"}


async def test_a_connection_is_used_again_after_its_stream_limit_was_zero_for_a_while(rig):
    streams = []

    async def pausing(reader, writer):
        server = h2.connection.H2Connection(h2.config.H2Configuration(client_side=False))
        server.initiate_connection()
        server.receive_data(b"PRI * HTTP/2.0\r\n\r\n")  # The rig has read this much.
        while data := await reader.read(1 << 16):
            for event in server.receive_data(data):
                if isinstance(event, h2.events.RequestReceived):
                    streams.append(event.stream_id)
                    server.update_settings({SettingCodes.MAX_CONCURRENT_STREAMS: 0})
                    server.update_settings({SettingCodes.MAX_CONCURRENT_STREAMS: 10})
                    server.send_headers(event.stream_id, [(":status", "200")], end_stream=True)
            writer.write(server.data_to_send())

    await rig.scripted(pausing)
    rig.serve(rule(backends=(to("web", protocol=Protocol.HTTP2),)))
    assert [(await rig.fetch()).status for _ in range(2)] == [200, 200]
    assert streams == [1, 3]


async def test_an_endpoint_that_does_not_speak_http2_gives_502(rig):
    await rig.saying(b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n")
    rig.serve(rule(backends=(to("web", protocol=Protocol.HTTP2),)))
    assert (await rig.fetch()).status == 502


async def test_calling_itself_grpc_does_not_spare_a_request_its_timeout(rig):
    await rig.scripted(never)
    rig.serve(rule(backends=(to("web", protocol=Protocol.HTTP1),), timeouts=Timeouts(idle=0.05)))
    client = Client(*await rig.connect())
    await client.response(
        client.begin("/", ("content-type", "application/grpc"), method="POST", end=False)
    )
    assert rig.finished[0].status == 504
