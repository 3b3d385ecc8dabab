"""The holder's side of leases: begins, ends and forgets those of this machine's volumes."""

import asyncio
import contextlib
import logging
from collections import defaultdict
from functools import partial
from typing import Final

from msgspec.structs import replace

from podling.aiokit.concurrency.own_threads import in_own_thread
from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.files import durable_files
from podling.cluster.layout import Layout
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import meta, own_volumes, volume_lease, volume_state
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_lease import Lease
from podling.node import lease_files
from podling.node.lease_files import Held, Stage
from podling.node.volume_marks import VolumeMarks
from podling.operate.leases import grants, verdicts
from podling.operate.leases.peers import Peers
from podling.operate.leases.renewal import FAILURES, INTERVAL, Renewal
from podling.operate.leases.verdicts import Verdict

log = logging.getLogger(__name__)

REVIEW_SECONDS: Final = 5.0
"""How often a valid lease is compared with its record, and how long a request for that may take."""
FENCE_SECONDS: Final = 30.0
FOREVER: Final = 1 << 52
"""The `Mark.closed` of a directory that is no longer the volume."""


class Holder:
    """The component that implements `HeldLeases`."""

    name = "leases"

    def __init__(self, layout: Layout, client: Client, peers: Peers) -> None:
        self._layout, self._client, self._peers = layout, client, peers
        self._leases: dict[str, Renewal] = {}
        self._locks = defaultdict[str, asyncio.Lock](asyncio.Lock)
        self._tasks = TaskSet(self.name)

    async def start(self) -> None:
        for folder in lease_files.folders(self._layout.volumes):
            self._follow(folder)

    async def stop(self) -> None:
        await self._tasks.close()
        while self._leases:
            await self._leases.popitem()[1].close()

    def holds(self, folder: str) -> bool:
        return folder in self._leases

    def lease_of(self, folder: str) -> Held | None:
        return self._leases[folder].file.read() if self.holds(folder) else None

    def unanswered(self, folder: str) -> float:
        """Return the seconds for which the grantor has not renewed a lease that this one holds."""
        return lease_files.now() - self._leases[folder].granted

    async def begin(self, volume: Object, lease: Lease) -> Object:
        folder, record = _folder(volume), volume_state.of(volume)
        epoch = record.version.epoch if record else 0
        held = Held(grants.checked(lease.term), lease.grantor, lease.seconds, epoch, Stage.HELD)
        async with self._locks[folder]:
            if self.holds(folder):  # Its term may be in the record, or on its way there.
                volume = await self._end(volume)
            await in_own_thread(self._write, folder, held)
            renewal = self._follow(folder)
            try:
                async with asyncio.timeout(FENCE_SECONDS):
                    # Nobody can take over before the record has the lease.
                    while renewal.file.remaining() < lease.seconds / 2:
                        renewal.extend(lease_files.now() + lease.seconds)
                        await asyncio.sleep(0.05)
            except OSError as error:
                await self._drop(folder)
                raise OSError(f"the fence of {folder} did not start: {error!r}") from None
            lease = replace(lease, renewals=volume_lease.of(volume).renewals + 1)
            changed = volume_lease.recorded(volume, lease)
            return await self._client.update(kinds.PERSISTENT_VOLUME, changed)

    async def end(self, volume: Object) -> Object:
        async with self._locks[_folder(volume)]:
            return await self._end(volume)

    async def surrender(self, folder: str) -> None:
        async with self._locks[folder]:
            if self.holds(folder):
                await self._leases[folder].surrender()

    async def forget(self, folder: str) -> None:
        async with self._locks[folder]:
            if self.holds(folder) and not await self._forget(folder):
                raise OSError(f"a pod still uses {folder}")

    async def _end(self, volume: Object) -> Object:
        folder = _folder(volume)
        if (held := self.lease_of(folder)) and held.stage in (Stage.LEAVING, Stage.ALONE):
            volume = verdicts.without_current_standby(volume)
        ended = await self._client.update(kinds.PERSISTENT_VOLUME, volume_lease.ended(volume))
        if self.holds(folder):
            await self._drop(folder)
        return ended

    async def _forget(self, folder: str) -> bool:
        renewal = self._leases[folder]
        await renewal.surrender()
        if is_unused := await in_own_thread(self._close, folder, renewal):
            await self._drop(folder)
        return is_unused

    def _close(self, folder: str, renewal: Renewal) -> bool:
        """Bar all further pods from a directory, and return whether none is left."""
        marks = VolumeMarks(self._layout.volumes)
        with marks.locked():
            mark = marks.read(folder)
            # In a later epoch, the volume has come back.
            if mark and mark.version.epoch <= renewal.file.read().epoch:
                marks.write(folder, replace(mark, closed=FOREVER))
            return not renewal.victims.pods()

    def _write(self, folder: str, held: Held) -> None:
        path = lease_files.path_of(self._layout.volumes, folder)
        durable_files.make_folder(path.parent, 0o700)
        durable_files.write(path, held.encoded())

    def _follow(self, folder: str) -> Renewal:
        self._leases[folder] = renewal = Renewal(self._layout, folder, self._client, self._peers)
        renewal.start()
        self._tasks.keep(partial(self._keep_reviewing, folder, renewal), name=folder)
        return renewal

    async def _drop(self, folder: str) -> None:
        path = lease_files.path_of(self._layout.volumes, folder)
        await in_own_thread(partial(path.unlink, missing_ok=True))
        await self._leases.pop(folder).close()
        await in_own_thread(durable_files.sync_folder, path.parent)

    async def _keep_reviewing(self, folder: str, renewal: Renewal) -> None:
        due = 0.0
        while self._leases.get(folder) is renewal:
            is_usual = renewal.is_valid and renewal.file.read().stage is Stage.HELD
            if not is_usual or lease_files.now() > due:
                due = lease_files.now() + REVIEW_SECONDS
                with contextlib.suppress(*FAILURES):
                    await self._review(folder, renewal)
            await asyncio.sleep(INTERVAL)

    async def _review(self, folder: str, renewal: Renewal) -> None:
        async with self._locks[folder]:
            pass  # The record must be read after the update by which the lease begins.
        async with asyncio.timeout(REVIEW_SECONDS):
            volume = await renewal.read()
        async with self._locks[folder]:
            if self._leases.get(folder) is not renewal:
                return
            held = renewal.file.read()
            verdict = verdicts.judge(volume, folder, held.term)
            is_alone = held.stage in (Stage.LEAVING, Stage.ALONE)
            if volume is None or verdict is Verdict.LOST:
                await self._forget(folder)
            elif verdict is Verdict.VOID or (verdict is Verdict.STANDS and is_alone):
                async with asyncio.timeout(REVIEW_SECONDS):
                    await self._end(volume)
                log.info("ended the lease of %s", meta.name(volume))
            elif verdict is Verdict.CONTESTED and (is_alone or not renewal.is_valid):
                await renewal.surrender()


def _folder(volume: Object) -> str:
    return own_volumes.folder(volume["spec"]["csi"])
