"""Converts between a saved snapshot and its current keys, which is what another store can take."""

import hashlib
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from podling.controlplane.store.key_values import KeyValue
from podling.controlplane.store.machine import snapshots
from podling.controlplane.store.machine.leases import Leases
from podling.controlplane.store.machine.mvcc import Mvcc
from podling.controlplane.store.offline import saved_snapshot
from podling.controlplane.wal.disk import Disk


class CurrentKeys(NamedTuple):
    """A store at one revision, without its history, users and alarms."""

    revision: int
    records: Sequence[KeyValue]
    leases: Mapping[int, int]
    """The TTL of each lease in seconds, by its ID."""


def load(disk: Disk, path: Path) -> CurrentKeys:
    """Read a saved snapshot. Raises OfflineError."""
    found = saved_snapshot.load(disk, path, snapshots.read)
    return CurrentKeys(found.store.revision, list(found.store.live_records()), dict(found.leases))


def save(disk: Disk, path: Path, keys: CurrentKeys) -> None:
    """Write a saved snapshot. Raises OfflineError."""
    store, leases = Mvcc(), Leases()
    store.load_base(keys.records)
    # Records without history must be older than the revision at which the store is compacted.
    store.finish_load(keys.revision + 1, keys.revision + 1)
    for lease, ttl in keys.leases.items():
        leases.grant(lease, ttl, 0.0)
    writer, digest = saved_snapshot.SnapshotWriter(disk, path), hashlib.sha256()
    try:
        for chunk in snapshots.write(store, leases):
            digest.update(chunk)
            writer.write(chunk)
        writer.write(digest.digest())
        writer.finish()
    finally:
        writer.abandon()
