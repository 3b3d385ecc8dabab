"""Ends the calls of a stopping server with UNAVAILABLE, which tells clients to try again.

The gRPC library may drop a busy stream without a status, and each client then picks its own code.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import aclosing, asynccontextmanager
from typing import Any

import grpc
import grpc.aio


async def send_first(operation: Awaitable[None]) -> None:
    """Await the operation that sends a call's headers, and delay a cancellation until it ends.

    Otherwise the library forgets that it sent them, repeats them with the status, and loses both.
    """
    sending = asyncio.gather(operation)
    try:
        await asyncio.wait([sending])
    finally:
        await sending


class OpenCalls(grpc.aio.ServerInterceptor):
    """An interceptor. It goes before `MessageBudget`, which makes all calls client-streaming."""

    def __init__(self) -> None:
        self._deadline: float | None = None
        self._timeouts: set[asyncio.Timeout] = set()

    def end_after(self, seconds: float) -> None:
        self._deadline = asyncio.get_running_loop().time() + seconds
        for timeout in self._timeouts:
            timeout.reschedule(self._deadline)

    async def intercept_service(
        self, continuation: Callable[[Any], Awaitable[Any]], handler_call_details: Any
    ) -> Any:
        handler = await continuation(handler_call_details)
        if handler is None:
            return None

        async def answer(messages: Any, context: Any) -> Any:
            async with self._open(context):
                return await handler.stream_unary(messages, context)

        async def stream(messages: Any, context: Any) -> None:
            responses = handler.stream_stream(messages, context)
            async with self._open(context), aclosing(responses):
                if (first := await anext(responses, None)) is not None:
                    await send_first(context.write(first))
                del first  # It may be a large object, and the call may last for an hour.
                async for response in responses:
                    await context.write(response)

        codecs = handler.request_deserializer, handler.response_serializer
        if handler.response_streaming:
            return grpc.stream_stream_rpc_method_handler(stream, *codecs)
        return grpc.stream_unary_rpc_method_handler(answer, *codecs)

    @asynccontextmanager
    async def _open(self, context: Any) -> AsyncIterator[None]:
        timeout = asyncio.timeout_at(self._deadline)
        try:
            async with timeout:
                self._timeouts.add(timeout)
                yield
        except TimeoutError:
            if not timeout.expired():
                raise
            text = "the replica has stopped serving this address; a write may still have happened"
            # Without a Kubernetes Status, clients treat this like a lost connection.
            await context.abort(grpc.StatusCode.UNAVAILABLE, text)
        finally:
            self._timeouts.discard(timeout)
