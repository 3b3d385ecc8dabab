"""The store leases by which Events expire, by default an hour after their last write.

A lease costs the store a write, so Events share one for up to a minute or a thousand Events, as in
kube-apiserver. The shared lease is long enough that no Event expires early.
"""

import asyncio

from podling.controlplane.apiserver.storage.interface import Storage
from podling.kube.kinds import EVENT, Kind

SHARED_SECONDS = 60
SHARED_OBJECTS = 1000


class EventLeases:
    """The `registry.LeaseFor` that returns a shared lease for Events, and none for other kinds."""

    def __init__(self, storage: Storage, ttl_seconds: int) -> None:
        self._storage = storage
        self._ttl = ttl_seconds
        self._lease = 0
        self._uses_left = 0
        self._granted_at = 0.0
        self._granting = asyncio.Lock()

    async def __call__(self, kind: Kind) -> int:
        if kind != EVENT:
            return 0
        async with self._granting:
            now = asyncio.get_running_loop().time()
            if self._uses_left <= 0 or now - self._granted_at > SHARED_SECONDS:
                self._lease = await self._storage.grant_lease(self._ttl + SHARED_SECONDS)
                self._uses_left = SHARED_OBJECTS
                self._granted_at = now
            self._uses_left -= 1
            return self._lease
