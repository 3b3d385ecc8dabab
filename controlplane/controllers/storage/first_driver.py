"""Holds the attach and detach controller back until the cluster has a volume of a CSI driver."""

import asyncio
import importlib
from typing import TYPE_CHECKING

from podling.aiokit.tasks import TaskSet
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.relations import Subscriptions
from podling.kube import kinds
from podling.kube.objects import csi_volumes

if TYPE_CHECKING:
    from podling.controlplane.controllers.storage.attach_detach import AttachDetachController

CONTROLLER = "podling.controlplane.controllers.storage.attach_detach"


class AttachDetachOnDemand:
    """Loads and starts the controller once there is such a volume, or a VolumeAttachment."""

    name = "attach-detach"

    def __init__(self, context: ControllerContext) -> None:
        self._context = context
        self._volumes = context.informers.informer(kinds.PERSISTENT_VOLUME)
        self._controller: AttachDetachController | None = None
        self._starting: asyncio.Task[None] | None = None
        self._subscriptions = Subscriptions()
        self._tasks = TaskSet(self.name)

    async def start(self) -> None:
        # Only the leader asks for this informer, which it shares with the garbage collector.
        attachments = self._context.informers.informer(kinds.VOLUME_ATTACHMENT)
        await self._subscriptions.add(attachments, lambda _: self._begin())
        await self._subscriptions.add(self._volumes, self._volume_changed)

    async def stop(self) -> None:
        self._subscriptions.end()
        await self._tasks.close()
        if self._controller is not None:
            await self._controller.stop()

    def clock_jumped(self) -> None:
        if self._controller is not None:
            self._controller.clock_jumped()

    def _volume_changed(self, key: str) -> None:
        volume = self._volumes.view(key) if self._starting is None else None
        if volume is not None and csi_volumes.source_of(volume) is not None:
            self._begin()

    def _begin(self) -> None:
        if self._starting is None:
            activity = self._context.time.activity
            work = activity.begin(f"{self.name} start")
            self._starting = self._tasks.spawn(self._run(), name="start")
            self._starting.add_done_callback(lambda _: activity.end(work))

    async def _run(self) -> None:
        controller = importlib.import_module(CONTROLLER).AttachDetachController(self._context)
        self._controller = controller
        await controller.start()
