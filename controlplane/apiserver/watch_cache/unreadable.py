"""The stored objects that the watch cache lacks because they could not be decrypted.

A list without them would tell clients that they were deleted, so their kinds cannot be listed or
watched until the key, or its KMS plugin, is back. All other kinds are served as usual.
"""

import logging
from collections.abc import Iterable

from podling.controlplane.apiserver.storage.interface import (
    ENCRYPTED,
    KeyValue,
    Storage,
    StorageError,
    Undecryptable,
)

log = logging.getLogger(__name__)


class Unreadable:
    """The keys of such objects, as of the last time that the cache was filled."""

    def __init__(self, storage: Storage) -> None:
        self.keys: list[bytes] = []
        self._storage = storage
        self._reason = "they are encrypted with a key that this server does not have"

    def set_aside(self, kvs: Iterable[KeyValue]) -> list[KeyValue]:
        """Remember the values that are still encrypted, and return the others."""
        readable = []
        for kv in kvs:
            if kv.value.startswith(ENCRYPTED):
                self.keys.append(kv.key)
            else:
                readable.append(kv)
        return readable

    def check(self, prefix: bytes, resource: str) -> None:
        """Raise Undecryptable if objects with this storage prefix are missing."""
        if count := sum(key.startswith(prefix) for key in self.keys):
            raise Undecryptable(f"failed to read {count} {resource} from the store: {self._reason}")

    async def has_recovered(self) -> bool:
        """Return whether the first of them can be read now, or is gone."""
        try:
            kv = (await self._storage.get(self.keys[0])).kv
        except Undecryptable as error:
            if str(error) != self._reason:
                self._reason = str(error)
                log.error("%d stored objects cannot be read: %s", len(self.keys), error)
            return False
        except StorageError:
            return False
        return kv is None or not kv.value.startswith(ENCRYPTED)
