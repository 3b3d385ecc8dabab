"""The API server's storage on top of a store in the same process, called directly.

There is no gRPC and no copying. The store's records have the same fields in the same order as those
of the storage interface (a test checks this), so they are passed on unchanged.
"""

from collections.abc import AsyncIterator, Sequence
from typing import cast

from podling.controlplane.apiserver.storage import interface as storage
from podling.controlplane.apiserver.storage.interface import (
    GetResult,
    Guard,
    KeyValue,
    ListResult,
    Put,
    WatchBatch,
    WriteResult,
)
from podling.controlplane.store import errors
from podling.controlplane.store import requests as rq
from podling.controlplane.store.key_values import KeyValue as Record
from podling.controlplane.store.store import Store
from podling.controlplane.store.watch_streams import WatchStream


class EmbeddedStorage:
    """Implements `podling.controlplane.apiserver.storage.interface.Storage`."""

    def __init__(self, store: Store) -> None:
        self._store = store

    async def get(self, key: bytes) -> GetResult:
        response = await self._range(rq.RangeRequest(key))
        return GetResult(_first(response.kvs), response.revision)

    async def list(
        self, start: bytes, end: bytes, *, limit: int = 0, revision: int = 0
    ) -> ListResult:
        response = await self._range(rq.RangeRequest(start, end, limit, revision))
        return ListResult(_shared(response.kvs), response.total, response.revision)

    async def put(
        self,
        key: bytes,
        value: bytes,
        *,
        expected_revision: int,
        lease: int = 0,
        patient: bool = False,
        guard: Guard | None = None,
    ) -> WriteResult:
        put = rq.PutRequest(key, value, lease)
        return await self._write(key, expected_revision, put, guard, patient=patient)

    async def put_all(self, puts: Sequence[Put], guard: Guard | None = None) -> int:
        compares = tuple(_compare(put.key, put.expected_revision) for put in puts)
        requests = tuple(rq.PutRequest(put.key, put.value, put.lease) for put in puts)
        response = await self._transact(rq.TxnRequest(compares + _guarded(guard), requests))
        return response.revision if response.succeeded else 0

    async def delete(
        self, key: bytes, *, expected_revision: int, guard: Guard | None = None
    ) -> WriteResult:
        request = rq.DeleteRangeRequest(key, prev_kv=True)
        return await self._write(key, expected_revision, request, guard)

    async def watch(self, start: bytes, end: bytes, *, after_revision: int) -> storage.Watch:
        if after_revision + 1 < self._store.compact_revision:
            raise storage.Compacted(self._store.compact_revision)
        stream = self._store.watch_stream()
        created = stream.create(
            rq.WatchCreateRequest(start, end, start_revision=after_revision + 1, prev_kv=True),
            user=self._store.auth.root(),
        )
        if created.canceled:
            stream.close()
            raise storage.StorageError(created.cancel_reason)
        return EmbeddedWatch(self._store, stream)

    async def grant_lease(self, ttl: int) -> int:
        try:
            return (
                await self._store.lease_grant(
                    rq.LeaseGrantRequest(ttl), user=self._store.auth.root()
                )
            ).id
        except errors.StoreError as error:
            raise _of_write(error) from error

    async def compact(self, revision: int) -> None:
        try:
            await self._store.compact(rq.CompactionRequest(revision), user=self._store.auth.root())
        except errors.Compacted:
            return
        except errors.StoreError as error:
            raise _of_write(error) from error

    async def _range(self, request: rq.RangeRequest) -> rq.RangeResponse:
        try:
            return await self._store.range(request, user=self._store.auth.root())
        except errors.StoreError as error:
            raise _of_read(error) from error

    async def _write(
        self,
        key: bytes,
        expected_revision: int,
        write: rq.PutRequest | rq.DeleteRangeRequest,
        guard: Guard | None,
        *,
        patient: bool = False,
    ) -> WriteResult:
        unchanged = _compare(key, expected_revision)
        response = await self._transact(
            rq.TxnRequest((unchanged, *_guarded(guard)), (write,), (rq.RangeRequest(key),), patient)
        )
        (done,) = response.responses
        current = None
        if isinstance(done, rq.RangeResponse):
            current = _first(done.kvs)
        elif isinstance(done, rq.DeleteRangeResponse):
            current = _first(done.prev_kvs)
        return WriteResult(response.succeeded, response.revision, current)

    async def _transact(self, request: rq.TxnRequest) -> rq.TxnResponse:
        try:
            return await self._store.txn(request, user=self._store.auth.root())
        except errors.StoreError as error:
            raise _of_write(error) from error


class EmbeddedWatch:
    """Implements `podling.controlplane.apiserver.storage.interface.Watch`.

    A slow reader uses no extra memory. Its watch ends with `Compacted` if the history is compacted
    before it was read.
    """

    def __init__(self, store: Store, stream: WatchStream) -> None:
        self._store = store
        self._stream = stream
        self._closed = False

    async def __aiter__(self) -> AsyncIterator[WatchBatch]:
        while True:
            try:
                response = await self._stream.next()
            except errors.StoreError as error:
                if self._closed:
                    return
                raise storage.Unavailable(f"watch ended: {error}") from error
            if response.created:
                continue
            if response.canceled:
                raise storage.Compacted(response.compact_revision)
            events = cast(Sequence[storage.Event], response.events)
            yield WatchBatch(events, response.revision)

    async def request_progress(self) -> None:
        try:
            await self._store.linearize()
        except errors.StoreError as error:
            raise _of_read(error) from error
        self._stream.request_progress()

    async def close(self) -> None:
        self._closed = True
        self._stream.close()


def _shared(kvs: Sequence[Record]) -> Sequence[KeyValue]:
    """Cast the store's records to the storage interface's identical `KeyValue` type."""
    return cast(Sequence[KeyValue], kvs)


def _guarded(guard: Guard | None) -> tuple[rq.Compare, ...]:
    return (_compare(*guard),) if guard else ()


def _compare(key: bytes, mod_revision: int) -> rq.Compare:
    """Return a comparison that the key's mod revision is `mod_revision`. 0 means that it is
    absent.
    """
    return rq.Compare(key, rq.CompareTarget.MOD, rq.CompareResult.EQUAL, mod_revision)


def _first(kvs: Sequence[Record]) -> KeyValue | None:
    return _shared(kvs)[0] if kvs else None


def _of_read(error: errors.StoreError) -> storage.StorageError:
    if isinstance(error, errors.Compacted):
        return storage.Compacted(error.compact_revision)
    kinds: dict[type[errors.StoreError], type[storage.StorageError]] = {
        errors.FutureRevision: storage.FutureRevision,
        errors.NoLeader: storage.Unavailable,
        errors.LeaderChanged: storage.Unavailable,
        errors.Stopped: storage.Unavailable,
        errors.Timeout: storage.Unavailable,
        errors.TooManyRequests: storage.TooManyRequests,
        errors.RequestTooLarge: storage.TooLarge,
        errors.NoSpace: storage.NoSpace,
    }
    return kinds.get(type(error), storage.StorageError)(str(error))


def _of_write(error: errors.StoreError) -> storage.StorageError:
    """Convert the store error of a write. Unlike for a read, a timeout means an unknown outcome."""
    if isinstance(error, errors.Timeout):
        return storage.OutcomeUnknown(str(error))
    return _of_read(error)
