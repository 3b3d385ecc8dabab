"""Finds out whether the store commits writes, without changing it."""

from podling.controlplane.apiserver.storage.interface import Storage, StorageError

KEY = b"/podling/trial"
"""A key that never exists."""


async def trial_write(storage: Storage) -> bool:
    """Return whether the store commits a write whose condition is false.

    Such a write passes through the log and the disks of a majority, but makes no new revision.
    """
    try:
        await storage.put(KEY, b"", expected_revision=1)
    except StorageError:
        return False
    return True
