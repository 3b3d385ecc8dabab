"""The etcd API called as a front calls it, without the gRPC library."""

from collections.abc import AsyncIterator, Iterable
from contextlib import aclosing
from typing import Any

from google.protobuf.wrappers_pb2 import BytesValue

from podling.controlplane.etcdpb import rpc_pb2
from podling.controlplane.store.etcd import etcd_api
from podling.controlplane.store.etcd.caller import ANONYMOUS, Caller
from podling.controlplane.store.etcd.large_responses import Field, Piece
from podling.controlplane.store.etcd.messages import ResponseWriter
from podling.controlplane.store.etcd.methods import Method
from podling.controlplane.store.store import Store


class DirectClient:
    """Calls each method with encoded messages, by its path: `KV/Put`, `v3lockpb.Lock/Lock`."""

    def __init__(self, store: Store) -> None:
        writer = ResponseWriter(1, 2, lambda: store.status().replica.term)
        self.methods = etcd_api.methods(store, writer, leader_timeout=1.0)

    async def call(self, path: str, request: Any, caller: Caller = ANONYMOUS) -> Any:
        method = self._method(path)
        decoded = method.request.FromString(request.SerializeToString())
        return sent(method.response, await method.handler(decoded, caller))

    async def stream(
        self, path: str, requests: AsyncIterator[Any], caller: Caller = ANONYMOUS
    ) -> AsyncIterator[Any]:
        method = self._method(path)
        async with aclosing(method.handler(requests, caller)) as responses:
            async for response in responses:
                yield sent(method.response, response)

    async def ask(self, name: str, caller: Caller = ANONYMOUS, /, **fields: Any) -> Any:
        """Call a unary method by its bare name, with the fields of its request."""
        (path,) = (each for each in self.methods if each.endswith(f"/{name}"))
        return await self.call(path[1:], self.methods[path].request(**fields), caller)

    def _method(self, path: str) -> Method:
        return self.methods[f"/{path}" if "." in path else f"/etcdserverpb.{path}"]


def sent(kind: Any, response: Any) -> Any:
    """Return a handler's response as its client decodes it."""
    if isinstance(response, kind):
        response = response.SerializeToString()
    return kind.FromString(response if type(response) is bytes else _joined(response))


def _joined(pieces: Iterable[Piece]) -> bytes:
    data = b""
    for piece in pieces:
        if isinstance(piece, Field):
            field = BytesValue(value=_joined(piece.content)).SerializeToString()
            data += bytes([piece.number << 3 | 2]) + field[1:]
        else:
            data += piece if isinstance(piece, bytes) else piece()
    return data


async def messages(several: Iterable[Any]) -> AsyncIterator[Any]:
    for each in several:
        yield each


def watch(**options: Any) -> rpc_pb2.WatchRequest:
    return rpc_pb2.WatchRequest(create_request=rpc_pb2.WatchCreateRequest(**options))
