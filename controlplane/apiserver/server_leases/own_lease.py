"""This API server's lease key, which exists as long as the server renews it.

Each renewal grants a new lease, as in kube-apiserver. So the store need not support keep-alives,
and the key's revision shows that its server is still running (`stale_leases`).
"""

from dataclasses import dataclass

from podling.controlplane.apiserver.server_leases import lease_keys
from podling.controlplane.apiserver.server_leases.lease_keys import Endpoint
from podling.controlplane.apiserver.storage.interface import Storage, Unavailable

ATTEMPTS = 3
"""Attempts at writing the key when another, misconfigured, server writes it too."""


@dataclass(frozen=True, slots=True)
class LeaseTimings:
    """The timings of a server's lease in seconds; length and renewal are kube-apiserver's."""

    length: int = 15
    """The longest time that a key outlives its server."""
    renewal: float = 10.0
    """The interval between renewals, and between reads of the other servers' keys."""
    withdrawal: float = 1.0
    """The time that a stopping server waits for the store, which may be gone already."""


class OwnLease:
    """Writes and removes this server's lease key. Its methods raise StorageError."""

    def __init__(self, endpoint: Endpoint, uid: str, length: int, storage: Storage) -> None:
        """`uid` identifies this process among earlier and later ones at the same `endpoint`."""
        self.endpoint = endpoint
        self.key = lease_keys.key(endpoint)
        self._value = lease_keys.value(endpoint, uid)
        self._length = length
        self._storage = storage
        self._revision = 0
        """The last known revision of the key."""

    async def renew(self) -> None:
        """Write the key with a new lease, replacing one that an earlier process left behind."""
        lease = await self._storage.grant_lease(self._length)
        for _ in range(ATTEMPTS):
            result = await self._storage.put(
                self.key,
                self._value,
                expected_revision=self._revision,
                lease=lease,
                patient=self._revision > 0,
            )
            if result.succeeded:
                self._revision = result.revision
                return
            self._revision = result.current.mod_revision if result.current else 0
        raise Unavailable(f"another API server also advertises {self.endpoint}")

    async def remove(self) -> None:
        """Remove the key, unless it has expired or another process has taken it over."""
        found = (await self._storage.get(self.key)).kv
        if found is not None and found.value == self._value:
            await self._storage.delete(self.key, expected_revision=found.mod_revision)
