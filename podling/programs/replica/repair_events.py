"""Makes one Event for each finished repair of this replica's store.

The store may repair itself while no API server runs, so the folders of its repairs are the queue.
An empty file in a folder says that its Event was made. The Event's name follows from the folder's,
so a crash before that file is written makes no second one.
"""

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Final

from podling.aiokit.concurrency.loop_component import LoopComponent
from podling.aiokit.concurrency.tasks import contain
from podling.aiokit.timing.clock import WallClock
from podling.cluster.layout import Layout
from podling.cluster.machines.store_health import RepairNote
from podling.controlplane.apiserver.storage.interface import StorageError
from podling.controlplane.store.store import StoreStatus
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.objects import timestamps
from podling.kube.objects.errors import AlreadyExists, ApiError
from podling.kube.objects.meta import Object
from podling.launcher.checks import stores

log = logging.getLogger(__name__)

INTERVAL: Final = 5.0
REASON: Final = "ReplicaRepaired"
COMPONENT: Final = "podling-store"


class RepairEvents(LoopComponent):
    name = "repair-events"

    def __init__(
        self,
        layout: Layout,
        replica: str,
        status: Callable[[], Awaitable[StoreStatus]],
        client: Client,
        clock: WallClock,
    ) -> None:
        self._layout = layout
        self._replica = replica
        self._status = status
        self._client = client
        self._clock = clock
        super().__init__(contain)

    async def _run(self) -> None:
        while True:
            await asyncio.sleep(INTERVAL)
            try:
                await self.announce()
            except (ApiError, TransportError, StorageError, OSError) as error:
                log.debug("a repair is not announced yet: %s", error)

    async def announce(self) -> None:
        """Make the Events that are due."""
        waiting = await asyncio.to_thread(self._waiting)  # noqa: TID251 - the disk may hang
        if not waiting:
            return
        store = (await self._status()).replica
        if store.learner or store.damage:
            return
        for repair in waiting:
            with contextlib.suppress(AlreadyExists):
                await self._client.create(kinds.EVENT, self._event(repair))
            await asyncio.to_thread(Path(repair.folder, stores.ANNOUNCED).touch)  # noqa: TID251

    def _waiting(self) -> list[RepairNote]:
        found = stores.repairs(self._layout, self._replica)
        return [each for each in found if not each.is_announced]

    def _event(self, repair: RepairNote) -> Object:
        now = timestamps.format_time(self._clock())
        name = f"{self._replica}.{Path(repair.folder).name.lower()}"
        return {
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {"name": name, "namespace": "default"},
            "involvedObject": {"kind": "Replica", "name": self._replica},
            "reason": REASON,
            "message": stores.describe(self._replica, repair),
            "type": "Warning",
            "source": {"component": COMPONENT},
            "reportingComponent": COMPONENT,
            "firstTimestamp": now,
            "lastTimestamp": now,
            "count": 1,
        }
