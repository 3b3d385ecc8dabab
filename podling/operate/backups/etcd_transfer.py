"""Copies a cluster's keys out of an external etcd, and into one. Encrypted values stay encrypted.

A restore first reserves the etcd, and only the new cluster's first replica lifts that reservation.
A reserved etcd has therefore never served a client, so another restore may take it over. Each write
checks the reservation, which stops the earlier restore if that is still running.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable, Iterable, Iterator

from podling.cluster.errors import LauncherError
from podling.cluster.etcd_access import OWNER, RESERVED, reservation
from podling.controlplane.apiserver.storage.etcd_endpoints import EtcdConfig
from podling.controlplane.apiserver.storage.etcd_storage import EtcdStorage
from podling.controlplane.apiserver.storage.interface import Guard, Put, StorageError
from podling.controlplane.store.key_values import KeyValue
from podling.controlplane.store.offline.current_keys import CurrentKeys

OBJECTS = b"/registry/", b"/registry0"
RANGES = (b"/podling/", OWNER), (OWNER + b"\0", b"/podling0"), OBJECTS
"""The keys of a cluster, apart from `OWNER`. Whatever else an etcd holds is left alone."""
FILLER = b"/podling/filler"
PAGE = 500
BATCH_KEYS, BATCH_BYTES = 100, 1 << 20
"""The size of a transaction. By default, etcd accepts 128 operations and 1.5 MiB."""
MARGIN = 2_000
"""Revisions to skip for the writes that clients saw between a backup and `podling down`."""
ADVANCE_MAX = 10_000_000
"""The most revisions that a restore skips. It takes one write for each."""
ADVANCE_STEP, WRITERS = 100_000, 100


async def read(config: EtcdConfig, owner: bytes) -> CurrentKeys:
    """Return the keys of the cluster `owner` at one revision. Raises LauncherError."""
    async with _connected(config, "cannot read the cluster's etcd") as etcd:
        found = await etcd.get(OWNER)
        if found.kv is None or found.kv.value != owner:
            raise LauncherError("the etcd does not hold this cluster; see: podling status")
        records: list[KeyValue] = []
        for first, end in RANGES:
            start = first
            while page := (await etcd.list(start, end, limit=PAGE, revision=found.revision)).kvs:
                records += (KeyValue(*kv) for kv in page)
                start = page[-1].key + b"\0"
        leases = {each: max(1, await etcd.time_to_live(each)) for each in _leases(records)}
        return CurrentKeys(found.revision, records, leases)


async def reserve(config: EtcdConfig, keys: CurrentKeys, cluster_id: int) -> Guard:
    """Reserve an etcd for `write`. Raises LauncherError, and changes nothing, if it is unfit."""
    async with _connected(config, "cannot use --etcd-servers") as etcd:
        found = await etcd.get(OWNER)
        if found.kv is None:
            is_free = not (await etcd.list(*OBJECTS, limit=1)).kvs
        else:
            is_free = found.kv.value.startswith(RESERVED)
        if not is_free:
            raise LauncherError("--etcd-servers already hold a cluster: restore into an empty etcd")
        if keys.revision - found.revision > ADVANCE_MAX:
            raise LauncherError(
                f"the backup is at revision {keys.revision}, too far ahead of etcd's "
                f"{found.revision}. Save a snapshot of the empty etcd, and create its members "
                "again with: etcdutl snapshot restore FILE --mark-compacted --bump-revision "
                f"{keys.revision + ADVANCE_MAX}"
            )
        known = found.kv.mod_revision if found.kv else 0
        result = await etcd.put(OWNER, reservation(cluster_id), expected_revision=known)
        return Guard(OWNER, _still_ours(result.revision if result.succeeded else 0))


async def write(
    config: EtcdConfig, keys: CurrentKeys, reserved: Guard, say: Callable[[str], None]
) -> None:
    """Fill a reserved etcd, at revisions above the backup's. Raises LauncherError.

    The history is then compacted, so that a client which resumes a watch is told to list again.
    """
    by_lease: dict[int, list[KeyValue]] = {0: []}
    for kv in keys.records:
        if any(start <= kv.key < end for start, end in RANGES):
            by_lease.setdefault(kv.lease, []).append(kv)
    async with _connected(config, "the restore was interrupted, and can be repeated") as etcd:
        await _advance(etcd, keys.revision + MARGIN, reserved, say)
        _still_ours(await etcd.delete_ranges(RANGES, reserved))
        for saved, records in by_lease.items():
            lease = await etcd.grant_lease(keys.leases[saved]) if saved else 0
            await _put(etcd, records, lease, reserved)
        await etcd.compact((await etcd.get(OWNER)).revision)


async def _put(etcd: EtcdStorage, records: list[KeyValue], lease: int, reserved: Guard) -> None:
    """Write the keys of one lease. If it expires meanwhile, so have the keys that are left."""
    try:
        for batch in _batches(records):
            puts = [Put(kv.key, kv.value, 0, lease) for kv in batch]
            _still_ours(await etcd.put_all(puts, reserved))
    except StorageError:
        if not lease or await etcd.time_to_live(lease) >= 0:
            raise


async def _advance(
    etcd: EtcdStorage, target: int, reserved: Guard, say: Callable[[str], None]
) -> None:
    """Raise etcd's revision to `target`. Its API has no other way to do that than writing."""

    async def fill(turns: Iterator[int]) -> None:
        for _ in turns:
            _still_ours(await etcd.touch(FILLER, reserved))

    while (revision := (await etcd.get(OWNER)).revision) < target:
        say(f"raising etcd's revision from {revision:,} to {target:,}")
        await etcd.compact(revision)
        turns = iter(range(min(ADVANCE_STEP, target - revision)))
        await asyncio.gather(*(fill(turns) for _ in range(WRITERS)))


def _still_ours(revision: int) -> int:
    if not revision:
        raise LauncherError("another cluster or restore has taken over --etcd-servers")
    return revision


def _leases(records: Iterable[KeyValue]) -> set[int]:
    return {kv.lease for kv in records if kv.lease}


def _batches(records: Iterable[KeyValue]) -> Iterator[list[KeyValue]]:
    batch: list[KeyValue] = []
    size = 0
    for kv in records:
        if batch and (len(batch) == BATCH_KEYS or size + len(kv.value) > BATCH_BYTES):
            yield batch
            batch, size = [], 0
        batch.append(kv)
        size += len(kv.value)
    if batch:
        yield batch


@contextlib.asynccontextmanager
async def _connected(config: EtcdConfig, failure: str) -> AsyncIterator[EtcdStorage]:
    etcd = EtcdStorage(config)
    await etcd.start()
    try:
        yield etcd
    except StorageError as error:
        raise LauncherError(f"{failure}: {error}") from None
    finally:
        await etcd.stop()
