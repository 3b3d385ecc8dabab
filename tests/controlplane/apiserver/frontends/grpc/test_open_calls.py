"""How the calls of a stopping server end."""

import asyncio

import grpc
import pytest

from podling.controlplane.apiserver.frontends.grpc.open_calls import OpenCalls
from tests.controlplane.apiserver.api import PATIENCE
from tests.virtual_time import in_virtual_time


class Context:
    code = None

    async def abort(self, code, text):
        self.code = code


async def outcome(calls, work):
    """Return the response or the status of a call whose handler awaits `work`."""
    handler = grpc.stream_unary_rpc_method_handler(lambda *_: work)
    wrapped = await calls.intercept_service(lambda _: asyncio.sleep(0, handler), None)
    context = Context()
    return await wrapped.stream_unary((), context) or context.code


@in_virtual_time
async def test_open_and_later_calls_have_until_the_deadline():
    calls = OpenCalls()
    assert await outcome(calls, asyncio.sleep(100, "done")) == "done"
    begun = asyncio.gather(*(outcome(calls, asyncio.sleep(each, "done")) for each in (5, 7)))
    await asyncio.sleep(1)
    calls.end_after(5)
    assert await outcome(calls, asyncio.sleep(6, "done")) == grpc.StatusCode.UNAVAILABLE
    assert await begun == ["done", grpc.StatusCode.UNAVAILABLE]


@in_virtual_time
async def test_a_handlers_own_timeout_is_not_taken_for_a_stop():
    with pytest.raises(TimeoutError):
        await outcome(OpenCalls(), asyncio.wait_for(asyncio.sleep(2), 1))


@in_virtual_time
async def test_an_unknown_method_stays_unknown():
    assert await OpenCalls().intercept_service(lambda _: asyncio.sleep(0), None) is None


async def test_a_stream_that_is_sending_its_headers_at_the_deadline_gets_a_status():
    calls = OpenCalls()

    async def responses(messages, context):
        calls.end_after(0)
        yield b"first"
        await asyncio.Event().wait()

    server = grpc.aio.server(interceptors=[calls])
    methods = {"Watch": grpc.stream_stream_rpc_method_handler(responses)}
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("test", methods)])
    port = server.add_insecure_port("127.0.0.1:0")
    await server.start()
    try:
        async with grpc.aio.insecure_channel(f"127.0.0.1:{port}") as channel:
            call = channel.unary_stream("/test/Watch")(b"", timeout=PATIENCE)
            assert await call.read() == b"first"
            assert "stopped serving" in await call.details()
    finally:
        await server.stop(None)
