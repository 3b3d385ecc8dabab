"""The controller that removes obsolete volume directories and copies from the machines.

Files that might still be of value are moved to a `set-aside` directory instead of being deleted.
"""

import logging
from collections.abc import Iterator, Mapping
from typing import Final

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import KeyController
from podling.controlplane.controllers.storage.copies import leftovers
from podling.controlplane.controllers.storage.copies.caches import CopyConfig
from podling.controlplane.controllers.storage.copies.disks import Disk, DiskError, Replica
from podling.kube import kinds
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import conditions, database_roles, meta, volume_state
from podling.kube.objects.meta import Object

log = logging.getLogger(__name__)

PERIOD: Final = 60.0
WORKERS: Final = 4


class VolumeSweeper(KeyController):
    """Clears each machine of unneeded copies and directories. Its queue has the names of nodes."""

    name = "volume-sweeper"

    def __init__(self, context: ControllerContext, config: CopyConfig) -> None:
        super().__init__(context, WORKERS)
        self._client = context.client
        self._config = config
        self._volumes = context.informers.informer(kinds.PERSISTENT_VOLUME)
        self._nodes = context.informers.informer(kinds.NODE)

    async def _subscribe(self) -> None:
        await self._subscriptions.add(self._nodes, self._node_changed)
        await self._subscriptions.add(self._volumes, self._volume_changed)

    def _node_changed(self, name: str) -> None:
        states = [conditions.status_of(each, "Ready") for each in self._nodes.states(name)]
        if states != ["True", "True"]:
            self._reconciler.enqueue(name)

    def _volume_changed(self, name: str) -> None:
        if _places(self._volumes.previous(name)) != _places(self._volumes.view(name)):
            for node in self._config.disks.members():
                self._reconciler.enqueue(node)

    async def _reconcile(self, node: str) -> Result:
        config = self._config
        if node not in config.disks.members():
            return DONE
        try:
            disk = await config.disks.look(node)
            cached = {meta.name(each): each for each in self._volumes.views(self._volumes.keys())}
            if any(self._leftovers(node, disk, cached)):
                listed = (await self._client.list(kinds.PERSISTENT_VOLUME)).items
                live = {meta.name(each): each for each in listed}
                for each in self._leftovers(node, disk, live):
                    await self._drop(node, each)
        except DiskError:
            pass  # `podling status` reports a machine that does not answer.
        return RequeueAfter(PERIOD, repeats=True)

    def _leftovers(
        self, node: str, disk: Disk, volumes: Mapping[str, Object]
    ) -> Iterator[leftovers.Leftover]:
        config = self._config
        return leftovers.find(node, disk, volumes, config.cluster, config.disks.members())

    async def _drop(self, node: str, each: leftovers.Leftover) -> None:
        disks = self._config.disks
        try:
            if isinstance(each.found, Replica):
                await disks.drop_copy(node, each.name, each.found, sets_aside=each.sets_aside)
            else:
                await disks.drop_directory(node, each.name, each.found, sets_aside=each.sets_aside)
        except DiskError as error:
            log.warning("cannot clear away %s: %s", each.name, error)


def _places(volume: Object | None) -> object:
    """Return the fields of a volume's record whose change can make a copy or directory unneeded."""
    record = volume_state.of(volume or {})
    refused = record.refused if record and record.tried else ""
    roles = database_roles.of(volume or {})
    standbys = roles and [(each.number, each.stage) for each in roles.standbys]
    return record and (record.identity, record.version.epoch, record.holder, refused, standbys)
