"""How the calls of a stopping server end."""

import asyncio

import grpc
import pytest

from podling.controlplane.apiserver.frontends.grpc.open_calls import OpenCalls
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
