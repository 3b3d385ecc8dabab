"""A `Storage` that encrypts values on their way to another one, and decrypts what it returns."""

import contextlib
from collections.abc import AsyncIterator, Coroutine, Sequence
from typing import Any

from podling.controlplane.apiserver.encryption.keyring import Keyring
from podling.controlplane.apiserver.storage.interface import (
    ENCRYPTED,
    Event,
    GetResult,
    Guard,
    KeyValue,
    ListResult,
    Put,
    Storage,
    Undecryptable,
    Watch,
    WatchBatch,
    WriteResult,
)


class EncryptedStorage:
    """Raises Undecryptable, except from `list`, which marks such values with `ENCRYPTED`."""

    def __init__(self, storage: Storage, keys: Keyring) -> None:
        self._storage = storage
        self._keys = keys
        self.grant_lease = storage.grant_lease
        self.compact = storage.compact

    async def get(self, key: bytes) -> GetResult:
        found = await self._storage.get(key)
        if found.kv is None or not self._concerns(found.kv):
            return found
        return found._replace(kv=await self._current(found.kv))

    async def list(
        self, start: bytes, end: bytes, *, limit: int = 0, revision: int = 0
    ) -> ListResult:
        page = await self._storage.list(start, end, limit=limit, revision=revision)
        kvs = [await self._listed(kv) if self._concerns(kv) else kv for kv in page.kvs]
        return page._replace(kvs=kvs)

    def put(
        self,
        key: bytes,
        value: bytes,
        *,
        expected_revision: int,
        lease: int = 0,
        patient: bool = False,
        guard: Guard | None = None,
    ) -> Coroutine[Any, Any, WriteResult]:
        # Not a coroutine itself, so that other writes pay for one call and no more.
        put = self._put if key.startswith(self._keys.covered) else self._storage.put
        return put(
            key,
            value,
            expected_revision=expected_revision,
            lease=lease,
            patient=patient,
            guard=guard,
        )

    async def _put(self, key: bytes, value: bytes, **options: Any) -> WriteResult:
        value = await self._keys.encrypt(key, value)
        result = await self._storage.put(key, value, **options)
        return result if result.succeeded else await self._result(result)

    async def put_all(self, puts: Sequence[Put], guard: Guard | None = None) -> int:
        keys = self._keys
        return await self._storage.put_all(
            [
                put._replace(value=await keys.encrypt(put.key, put.value))
                if put.key.startswith(keys.covered)
                else put
                for put in puts
            ],
            guard,
        )

    async def delete(
        self, key: bytes, *, expected_revision: int, guard: Guard | None = None
    ) -> WriteResult:
        result = await self._storage.delete(key, expected_revision=expected_revision, guard=guard)
        if result.succeeded:  # That cannot be an error any more.
            return result._replace(current=await _if_readable(self._keys, result.current))
        return await self._result(result)

    async def watch(self, start: bytes, end: bytes, *, after_revision: int) -> Watch:
        watch = await self._storage.watch(start, end, after_revision=after_revision)
        return _DecryptingWatch(watch, self._keys)

    async def watch_history(self, start: bytes, end: bytes, *, after_revision: int) -> Watch:
        """Like `watch`, but a value stays encrypted if its key is gone, as after a rotation."""
        watch = await self._storage.watch(start, end, after_revision=after_revision)
        return _LenientWatch(watch, self._keys)

    def _concerns(self, kv: KeyValue) -> bool:
        return kv.key.startswith(self._keys.covered) or kv.value.startswith(ENCRYPTED)

    async def _result(self, result: WriteResult) -> WriteResult:
        if result.current is None or not self._concerns(result.current):
            return result
        return result._replace(current=await self._current(result.current))

    async def _current(self, kv: KeyValue) -> KeyValue:
        """Decrypt a value that an update may be based on.

        The registry skips an update that would store the same bytes. A value with an old key gets
        a leading space, which JSON ignores, so that even an update without changes rewrites it.
        """
        value = await self._keys.decrypt(kv.key, kv.value)
        if value.startswith(b"{") and await self._keys.is_stale(kv.key, kv.value):
            value = b" " + value
        return kv._replace(value=value)

    async def _listed(self, kv: KeyValue) -> KeyValue:
        return await _if_readable(self._keys, kv) or kv._replace(value=ENCRYPTED)


class _DecryptingWatch:
    def __init__(self, watch: Watch, keys: Keyring) -> None:
        self._watch = watch
        self._keys = keys
        self.request_progress = watch.request_progress
        self.close = watch.close

    async def __aiter__(self) -> AsyncIterator[WatchBatch]:
        async for batch in self._watch:
            covered = self._keys.covered
            for event in batch.events:
                if event.kv.key.startswith(covered) or event.kv.value[:8] == ENCRYPTED:
                    events = [await self._event(each) for each in batch.events]
                    yield WatchBatch(events, batch.revision)
                    break
            else:
                yield batch

    async def _event(self, event: Event) -> Event:
        kv, previous, deleted = event
        if not deleted:
            kv = KeyValue(kv.key, await self._keys.decrypt(kv.key, kv.value), *kv[2:])
        return Event(kv, previous and await _if_readable(self._keys, previous), deleted)


class _LenientWatch(_DecryptingWatch):
    async def _event(self, event: Event) -> Event:
        try:
            return await super()._event(event)
        except Undecryptable:
            return event


async def _if_readable(keys: Keyring, kv: KeyValue | None) -> KeyValue | None:
    with contextlib.suppress(Undecryptable):
        return kv and kv._replace(value=await keys.decrypt(kv.key, kv.value))
    return None
