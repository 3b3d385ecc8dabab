"""Creates many of the system's own objects in a few transactions.

Each transaction is one entry of the log, whatever it holds; and of several servers that start with
a new cluster, all but one find out with the first that they are not needed.
"""

import asyncio
import itertools
from collections.abc import Awaitable, Callable, Iterable

from podling.aiokit.clock import WallClock
from podling.aiokit.ids import IdSource
from podling.controlplane.apiserver.registry import object_meta
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.storage import encoded
from podling.controlplane.apiserver.storage.interface import TRANSACTION_MAX, Put, Storage
from podling.controlplane.apiserver.strategies.strategy import WriteContext
from podling.controlplane.apiserver.users import User
from podling.kube.objects import meta, timestamps
from podling.kube.objects.meta import Object
from podling.kube.patches import managed_fields
from podling.kube.patches.field_sets import EMPTY

HEAD_START = 0.1
"""Seconds that a server which was quicker gets for what it creates next."""
MANAGER = "kube-apiserver"
"""Owns the fields of what the server itself writes."""


class NewObjects:
    """Writes as `user`, without admission: for objects that the server itself defines."""

    def __init__(
        self,
        storage: Storage,
        refresh: Callable[[], Awaitable[None]],
        clock: WallClock,
        ids: IdSource,
        user: User,
    ) -> None:
        """`refresh` waits until the watch cache is as new as the store."""
        self._storage = storage
        self._refresh = refresh
        self._gives_way = False
        self._clock = clock
        self._ids = ids
        self._user = user

    async def create(self, objects: Iterable[tuple[Resource, Object]]) -> bool:
        """Store them in this order; they are consumed. Raises ApiError or StorageError.

        False: another server was quicker with some, or had the time to be. The watch cache is up to
        date then; the rest may still be missing.
        """
        rest = iter(objects)
        while some := list(itertools.islice(rest, TRANSACTION_MAX)):
            if self._gives_way or not await self._storage.put_all(self._puts(some)):
                self._gives_way = False
                await asyncio.sleep(HEAD_START)
                await self._refresh()
                return False
        return True

    def give_way(self) -> None:
        """Another server has begun: let it go on before the next are created here."""
        self._gives_way = True

    def _puts(self, objects: Iterable[tuple[Resource, Object]]) -> list[Put]:
        return [self._put(*each) for each in objects]

    def _put(self, resource: Resource, obj: Object) -> Put:
        now = self._clock()
        obj |= {"apiVersion": resource.kind.api_version, "kind": resource.kind.kind}
        object_meta.init_metadata(obj, uid=self._ids(), now=now)
        resource.strategy.default(obj)
        resource.strategy.prepare_create(obj, WriteContext(now, self._user))
        resource.structure.fill_zeros(obj)
        time = timestamps.format_time(now)
        managed = managed_fields.update(None, obj, resource.schema, MANAGER, time, "", EMPTY)
        key = resource.storage_key(meta.namespace(obj), meta.name(obj))
        return Put(key, encoded.dump(managed), expected_revision=0)
