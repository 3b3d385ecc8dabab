"""Remembers the owners that were deleted with the policy Orphan, for dependents that show up late.

A cache may lag, and a kind cannot be listed while its conversion webhook, its aggregated server or
its encryption key is away. Such a dependent still names the owner, and looks like garbage. Holding
the owner until then would let one broken kind block every such deletion, including those of Jobs.

While a kind is missing, the owners' UIDs are also the keys of a ConfigMap, for the next leader.
"""

import asyncio
import contextlib
from typing import Final

from podling.controlplane.controllers.housekeeping.owner_graph import OwnerGraph
from podling.controlplane.controllers.served_kinds import ServedKinds
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects.errors import Forbidden, NotFound

NAMESPACE: Final = "kube-system"
RECORD: Final = "garbage-collector-orphaning-owners.v1"
REMEMBERED: Final = 10_000
"""Most owners that are remembered for the sake of lagging caches."""


class OrphaningOwners:
    """The owners whose dependents must stay. The coroutines raise ApiError or TransportError."""

    def __init__(self, client: Client, graph: OwnerGraph, served: ServedKinds) -> None:
        self._client = client
        self._graph = graph
        self._served = served
        self._lock = asyncio.Lock()
        self._recent: dict[str, None] = {}
        self._recorded: set[str] = set()
        self._is_loaded = False

    async def add(self, uid: str) -> None:
        """Note an owner before its finalizer is removed."""
        self._recent[uid] = None
        if len(self._recent) > REMEMBERED:
            del self._recent[next(iter(self._recent))]
        async with self._lock:
            await self._load()
            # Servers of metrics are often down for long, and have no objects to delete.
            is_server_down = any("metrics.k8s.io/" not in each for each in self._served.stale)
            if is_server_down or not self._served.is_synced:
                await self._record(uid)
            else:
                await self._drop_finished_record()

    def discard(self, uid: str) -> None:
        """Forget an owner that is alive again, as after the restore of a snapshot."""
        self._recent.pop(uid, None)
        self._recorded.discard(uid)

    async def includes(self, uid: str) -> bool:
        if not self._is_loaded:
            async with self._lock:
                await self._load()
        return uid in self._recent or uid in self._recorded

    async def _load(self) -> None:
        if not self._is_loaded:
            with contextlib.suppress(NotFound):
                record = await self._client.get(kinds.CONFIG_MAP, RECORD, NAMESPACE)
                self._recorded = set(record.get("data") or ())
            self._is_loaded = True

    async def _record(self, uid: str) -> None:
        record = {"metadata": {"name": RECORD}, "data": {uid: ""}}
        try:
            await self._client.patch(kinds.CONFIG_MAP, RECORD, record, NAMESPACE)
        except NotFound:
            await self._client.create(kinds.CONFIG_MAP, record, NAMESPACE)
        self._recorded.add(uid)

    async def _drop_finished_record(self) -> None:
        if self._recorded and not any(any(self._graph.dependents(uid)) for uid in self._recorded):
            with contextlib.suppress(NotFound, Forbidden):
                await self._client.delete(kinds.CONFIG_MAP, RECORD, NAMESPACE)
            self._recorded.clear()
