"""etcd's KV service, which decodes each request, calls the store and encodes the response."""

from podling.controlplane.etcdpb import rpc_pb2
from podling.controlplane.store import requests as rq
from podling.controlplane.store.etcd import messages
from podling.controlplane.store.etcd.caller import Caller
from podling.controlplane.store.etcd.callers_store import identity_of
from podling.controlplane.store.etcd.large_responses import Response
from podling.controlplane.store.etcd.messages import ResponseWriter
from podling.controlplane.store.store import Store


class KVService:
    """Implements etcdserverpb.KV. Except in `compact`, the rules of `aiokit.tasklets` apply."""

    def __init__(self, store: Store, writer: ResponseWriter) -> None:
        self._store = store
        self._writer = writer

    async def range(self, request: rpc_pb2.RangeRequest, caller: Caller) -> Response:
        decoded, user = messages.range_request(request), await identity_of(self._store, caller)
        if keys_only := decoded.keys_only:
            # The store would copy every record, and the copies would last until they are read.
            decoded = decoded._replace(keys_only=False)
        return self._writer.range(await self._store.range(decoded, user=user), keys_only=keys_only)

    async def put(self, request: rpc_pb2.PutRequest, caller: Caller) -> Response:
        decoded, user = messages.put_request(request), await identity_of(self._store, caller)
        return self._writer.put(await self._store.put(decoded, user=user))

    async def delete_range(self, request: rpc_pb2.DeleteRangeRequest, caller: Caller) -> Response:
        decoded, user = (
            messages.delete_range_request(request),
            await identity_of(self._store, caller),
        )
        return self._writer.delete_range(await self._store.delete_range(decoded, user=user))

    async def txn(self, request: rpc_pb2.TxnRequest, caller: Caller) -> Response:
        decoded, user = messages.txn_request(request), await identity_of(self._store, caller)
        return self._writer.txn(await self._store.txn(decoded, user=user))

    async def compact(
        self, request: rpc_pb2.CompactionRequest, caller: Caller
    ) -> rpc_pb2.CompactionResponse:
        decoded = rq.CompactionRequest(request.revision, request.physical)
        user = await identity_of(self._store, caller)
        answer = await self._store.compact(decoded, user=user)
        return rpc_pb2.CompactionResponse(header=self._writer.header(answer.revision))
