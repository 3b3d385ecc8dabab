"""Limits the memory that incoming gRPC messages use, as `request_bodies` does for HTTP.

The gRPC library reads a unary call's message before it runs any of our code. So every call is
registered as client-streaming, which looks the same on the wire.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import aclosing
from typing import Any, NamedTuple

import grpc
import grpc.aio

from podling.controlplane.apiserver.frontends.grpc.callers import current_caller
from podling.controlplane.apiserver.frontends.grpc.keyed_slots import KeyedSlots
from podling.controlplane.apiserver.frontends.request_bodies import BodyBudget, BodyShare
from podling.kube.objects import errors
from podling.kube.objects.errors import ApiError

READERS = 32
"""The number of calls whose messages, of up to 3 MiB each, are read concurrently."""
READERS_OF_USER = 8
"""The share of one user, so that a client that sends no message does not hold up the others."""


class _Message(NamedTuple):
    size: int
    """The message's size on the wire, in bytes."""
    content: Any


class MessageBudget(grpc.aio.ServerInterceptor):
    """An interceptor that limits the total size of the messages of all calls in progress."""

    def __init__(self, bytes_max: int, seconds: float) -> None:
        """`seconds` is the timeout for receiving one message."""
        self.budget = BodyBudget(bytes_max)
        self._seconds = seconds
        self._readers = asyncio.Semaphore(READERS)
        self._readers_of_user = KeyedSlots(READERS_OF_USER)

    async def intercept_service(
        self, continuation: Callable[[Any], Awaitable[Any]], handler_call_details: Any
    ) -> Any:
        handler = await continuation(handler_call_details)
        if handler is None or handler.request_streaming:
            return handler

        def measured(data: bytes) -> _Message:
            return _Message(len(data), handler.request_deserializer(data))

        async def answer(messages: AsyncIterator[_Message], context: Any) -> Any:
            with BodyShare(self.budget) as share:
                message = await self._read(messages, share)
                return await handler.unary_unary(message, context)

        async def stream(messages: AsyncIterator[_Message], context: Any) -> AsyncIterator[Any]:
            with BodyShare(self.budget) as share:
                message = await self._read(messages, share)
                async with aclosing(handler.unary_stream(message, context)) as responses:
                    async for response in responses:
                        yield response

        if handler.response_streaming:
            return grpc.stream_stream_rpc_method_handler(
                stream, measured, handler.response_serializer
            )
        return grpc.stream_unary_rpc_method_handler(answer, measured, handler.response_serializer)

    async def _read(self, messages: AsyncIterator[_Message], share: BodyShare) -> Any:
        """Read a call's only message. Raises ApiError if it is late, or the budget is used up."""
        user = current_caller.get().user.name
        try:
            async with (
                self._readers_of_user.slot(user),
                self._readers,
                asyncio.timeout(self._seconds),
            ):
                message = await anext(messages)
        except TimeoutError:
            text = f"the gRPC request message did not arrive within {self._seconds:g} s"
            raise ApiError(text, code=408, reason="Timeout") from None
        except StopAsyncIteration:
            raise errors.BadRequest("the gRPC call has no request message") from None
        share.grow(message.size)
        return message.content
