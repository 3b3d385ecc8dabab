"""Binds the etcd handlers to the gRPC server: callers, statuses, serialization and counters."""

from collections.abc import AsyncIterator, Callable
from contextlib import aclosing
from types import GeneratorType
from typing import Any

from podling.aiokit.rpc.framing import RpcError
from podling.aiokit.rpc.server import ServerCall
from podling.controlplane.store.client_calls import ClientCalls
from podling.controlplane.store.errors import StoreError
from podling.controlplane.store.etcd.caller import ANONYMOUS, Caller
from podling.controlplane.store.etcd.large_responses import LargeResponse
from podling.controlplane.store.etcd.methods import Method


class BadFraming(StoreError):
    """Carries an error of the gRPC layer through handlers, which know only the store's errors."""

    def __init__(self, cause: RpcError) -> None:
        self.status, self.text = cause.status, cause.details
        self.cause = cause
        super().__init__()


class GrpcAdapter:
    """Serves the calls of one method."""

    def __init__(
        self,
        method: Method,
        calls: ClientCalls,
        large: Callable[[], LargeResponse],
        *,
        certificates: bool,
    ) -> None:
        """`certificates` says that callers present a client certificate that identifies them."""
        self._method = method
        self._large = large
        self._all = calls
        self._own = calls.of(
            method.path, streams_in=method.streams_in, streams_out=method.streams_out
        )
        self._certificates = certificates

    async def serve(self, call: ServerCall) -> bytes | None:
        method, only = self._method, None
        self._own.started += 1
        try:
            if method.streams_in:
                request = self._requests(call)
            else:
                request = self._decode(await call.receive_only())
            outcome = method.handler(request, self._caller(call))
            if method.streams_out:
                async with aclosing(outcome) as responses:
                    async for response in responses:
                        if type(response) is GeneratorType:
                            await self._send_pieces(response, call)
                        else:
                            call.send(self._encode(response))
                        if call.full:
                            await call.drain()
            elif type(response := await outcome) is GeneratorType:
                del request  # It may be large too, and the client may take long to read.
                await self._send_pieces(response, call)
            else:
                only = self._encode(response)
        except BaseException as error:
            self._own.failed(error)
            if isinstance(error, BadFraming):
                raise error.cause from None
            if isinstance(error, StoreError):
                raise RpcError(error.status, str(error)) from None
            raise
        self._own.succeeded += 1
        return only

    async def _requests(self, call: ServerCall) -> AsyncIterator[Any]:
        try:
            async for data in call:
                yield self._decode(data)
        except RpcError as error:
            raise BadFraming(error) from None

    async def _send_pieces(self, pieces: Any, call: ServerCall) -> None:
        size = await self._large().send(pieces, call)
        self._all.sent_bytes += size

    def _decode(self, data: bytes) -> Any:
        self._all.received_bytes += len(data)
        return self._method.decode(data)

    def _encode(self, response: Any) -> bytes:
        data: bytes = response if type(response) is bytes else response.SerializeToString()
        self._all.sent_bytes += len(data)
        return data

    def _caller(self, call: ServerCall) -> Caller:
        headers = call.headers
        token = headers.get(b"token") or headers.get(b"authorization", b"")
        name = call.connection.common_name if self._certificates else ""
        requires_leader = headers.get(b"hasleader") == b"true"
        if token or name or requires_leader:
            return Caller(
                token.removeprefix(b"Bearer ").decode(errors="replace"), name, requires_leader
            )
        return ANONYMOUS
