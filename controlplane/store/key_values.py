"""The records and events that the store keeps and returns (etcd: mvccpb.KeyValue, mvccpb.Event).

They are immutable and shared: history, the current state, watchers and responses all point to the
same record. The API server's storage interface has the same fields in the same order, so that an
adapter can pass the records on unchanged.
"""

from typing import NamedTuple


class KeyValue(NamedTuple):
    """The state of one key after one transaction."""

    key: bytes
    value: bytes
    create_revision: int
    """The revision of the put that last created the key; 0 in a tombstone."""
    mod_revision: int
    """Revision of the transaction that made this record."""
    version: int
    """The number of puts since the key was last created, starting at 1; 0 in a tombstone."""
    lease: int
    """The lease whose end deletes the key; 0 for none."""


class Event(NamedTuple):
    """One change of one key."""

    kv: KeyValue
    """The new record after a put, or the tombstone after a delete."""
    previous: KeyValue | None
    """The record before; None if the key did not exist."""
    deleted: bool


def tombstone(key: bytes, revision: int) -> KeyValue:
    """The record of a key's deletion at `revision`: key and mod_revision only."""
    return KeyValue(key, b"", 0, revision, 0, 0)
