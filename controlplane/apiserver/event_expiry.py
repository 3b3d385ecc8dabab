"""Removes the Events that an advance of the cluster's clock has outdated.

Otherwise Events expire by leases of the store, which run in real time.
"""

import asyncio

import orjson

from podling.controlplane.apiserver.storage.interface import Storage
from podling.controlplane.apiserver.watch_cache.kind_cache import KindCache
from podling.kube.objects import meta, timestamps
from podling.kube.objects.meta import Object

AT_ONCE = 64


async def expire(storage: Storage, events: KindCache, oldest: float) -> None:
    """Delete the Events that were last written before the time `oldest`. Raises StorageError."""
    before = timestamps.format_time(oldest)
    entries = list(events.entries())
    for first in range(0, len(entries), AT_ONCE):
        await asyncio.gather(
            asyncio.sleep(0),
            *(
                storage.delete(each.key, expected_revision=each.revision)
                for each in entries[first : first + AT_ONCE]
                if _written(orjson.loads(each.value)) < before
            ),
        )


def _written(event: Object) -> str:
    """Return the time of the last write by the server's clock, which a client's may be behind."""
    metadata = meta.metadata(event)
    times = [each.get("time") or "" for each in metadata.get("managedFields") or ()]
    return str(max([metadata.get("creationTimestamp") or "", *times]))
