"""What every gRPC call passes first: authentication, and the limits of its connection.

The services raise ApiError and StorageError, and this turns those into a call's status.
"""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

import grpc
import grpc.aio
from google.protobuf.message import DecodeError

from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.authentication import revocation
from podling.controlplane.apiserver.frontends.grpc import rest_calls, status_codes
from podling.controlplane.apiserver.frontends.grpc.callers import Callers, current_caller
from podling.controlplane.apiserver.frontends.grpc.keyed_slots import KeyedSlots
from podling.controlplane.apiserver.frontends.http2_relay import Http2Relay
from podling.controlplane.apiserver.storage.interface import StorageError
from podling.controlplane.apiserver.users import ANONYMOUS
from podling.kube.objects import errors
from podling.kube.objects.errors import ApiError

OPEN_STREAMS_MAX = 2000
"""The most watches, logs and commands that one connection may have open. More are refused."""
RUNNING_CALLS_MAX = 200
"""The most other calls of one connection that run at a time. More wait for their turn, because the
REST handler would refuse more writes of one user.
"""
HTTP2_STREAMS_MAX = OPEN_STREAMS_MAX + RUNNING_CALLS_MAX
"""Clients hold back the calls beyond this number, so open streams alone must never reach it."""
HEALTH_WATCH = "/grpc.health.v1.Health/Watch"
"""The call with which gRPC's libraries check a connection before they use it."""

_Serve = Callable[[], Awaitable[Any]]


class Gate(grpc.aio.ServerInterceptor):
    """An interceptor. It goes before `OpenCalls`, which makes every handler a coroutine."""

    def __init__(self, core: ApiCore, callers: Callers, relay: Http2Relay | None) -> None:
        """With `relay`, all of the server's connections come through it."""
        self._core = core
        self._callers = callers
        self._relay = relay
        self._streams = KeyedSlots(OPEN_STREAMS_MAX)
        self._calls = KeyedSlots(RUNNING_CALLS_MAX)

    async def intercept_service(
        self, continuation: Callable[[Any], Awaitable[Any]], handler_call_details: Any
    ) -> Any:
        handler = await continuation(handler_call_details)
        if handler is None:
            return None

        async def answer(messages: Any, context: Any) -> Any:
            if handler.response_streaming:
                serve = partial(self._stream, handler, messages, context)
            else:
                serve = partial(self._call, handler, messages, context)
            try:
                return await self._as_caller(context, handler_call_details.method, serve)
            except (ApiError, StorageError) as error:
                await status_codes.abort(context, error)

        def serialize(response: Any) -> Any:
            """Pass on a response that is serialized already, as large lists and events are."""
            if isinstance(response, bytes):
                return response
            return handler.response_serializer(response)

        codecs = partial(_parse, handler, handler_call_details.method), serialize
        if handler.response_streaming:
            return grpc.stream_stream_rpc_method_handler(answer, *codecs)
        return grpc.stream_unary_rpc_method_handler(answer, *codecs)

    async def _as_caller(self, context: Any, method: str, serve: _Serve) -> Any:
        if self._relay is None:
            current_caller.set(self._callers.direct(context))
            return await serve()
        connection = self._relay.find(context.peer())
        if connection is None:
            raise errors.ServiceUnavailable("the connection is closed")
        with connection.call():
            caller = await self._callers.relayed(context, connection)
            current_caller.set(caller)
            if caller.refusal is not None:
                self._core.handler.record_refusal(rest_calls.as_received(method), caller.refusal)
                if method != HEALTH_WATCH or not isinstance(caller.refusal, errors.Unauthorized):
                    raise caller.refusal
                current_caller.set(await self._callers.for_health_watch(caller))
            if caller.user.name != ANONYMOUS:
                connection.authenticated()
            if revocation.applies_to(caller.user):
                authenticate = partial(self._callers.authenticate, context, connection)
                return await revocation.while_valid(serve(), authenticate)
            return await serve()

    async def _call(self, handler: Any, messages: Any, context: Any) -> Any:
        async with self._calls.slot(context.peer()):
            return await handler.stream_unary(messages, context)

    async def _stream(self, handler: Any, messages: Any, context: Any) -> None:
        peer = context.peer()
        if self._streams.is_full(peer):
            raise errors.TooManyRequests(
                f"this connection has {OPEN_STREAMS_MAX} open streams, which is the limit; "
                "end some, or open another connection"
            )
        async with self._streams.slot(peer):
            await handler.stream_stream(messages, context)


def _parse(handler: Any, method: str, data: bytes) -> Any:
    """Return a request. Raises ApiError, with the code that gRPC's libraries give for bad bytes."""
    try:
        return handler.request_deserializer(data)
    except DecodeError:
        text = f"the request is not a valid message for {method}"
        raise ApiError(text, code=500, reason="InternalError") from None
