"""The pods' use of simulated disks, and the judge of what they find there.

The pods of one node mount their volumes by the kubelet's rule, with a record that may be stale, and
then write the same numbers to all of them. These must hold at each mount and write:

* A volume has all that was ever written to it. So only one place is ever the volume.
* After a requested recovery it may lack the end, but nothing from before the recorded moment.
* The volumes of a pod are of one moment.
"""

import asyncio
import itertools

from msgspec.structs import replace

from podling.kube import kinds
from podling.kube.objects import (
    meta,
    own_volumes,
    pod_state,
    standing_orders,
    volume_state,
    volumes,
)
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_state import Request, State
from podling.tools.simulate.cluster.disks import Content, Drive, SimulatedDisks
from podling.tools.simulate.cluster.user import User
from podling.tools.simulate.traces import Violation

TICK = 0.7


class Writers:
    def __init__(self, user: User, disks: SimulatedDisks) -> None:
        self._user = user
        self._disks = disks
        self._numbers = itertools.count()
        self._times: dict[int, float] = {}
        self._offset = 0.0
        """The most that the wall clock has been ahead of virtual time, since it also steps back."""
        self._read: dict[str, list[Object]] = {}
        """The PersistentVolumes as a kubelet has read them for a pod that is yet to mount them."""
        self._may_lose: dict[str, tuple[int, float]] = {}
        """For each volume that was recovered, the lost epoch and its copy's recorded moment."""
        self.written: dict[str, Content] = {}
        self.lost: list[Content] = []
        """What each recovery has given up."""
        user.state.observers.append(self._observe)

    async def run(self) -> None:
        """Raises Violation."""
        while True:
            self._step()
            await asyncio.sleep(TICK)

    def _step(self) -> None:
        self._offset = max(self._offset, self._user.clock() - self._user.clock.elapsed)
        pods = {meta.uid(pod): pod for pod in self._user.state.of(kinds.POD)}
        for node, drive in self._disks.drives.items():
            for uid in [*drive.mounts]:
                if uid not in pods or pod_state.is_finished(pods[uid]):
                    del drive.mounts[uid]
            for uid, pod in pods.items() if drive.is_up and drive.node_runs else ():
                if uid in drive.mounts:
                    self._write(drive, drive.mounts[uid])
                elif pod_state.node_name(pod) == node and pod_state.is_active(pod):
                    self._mount(drive, pod)

    def _observe(self, _: Object | None, volume: Object | None) -> None:
        record = volume_state.of(volume) if volume else None
        is_ordered = volume and standing_orders.is_forfeited(volume)
        if volume and record and (record.request is Request.RECOVER or is_ordered):
            # A request covers the group, and the copy of a complete volume lacks nothing.
            moment = float("inf") if record.state is State.COMPLETE else record.moment
            for name in (meta.name(volume), *record.together):
                self._may_lose.setdefault(name, (record.version.epoch, moment))

    def _mount(self, drive: Drive, pod: Object) -> None:
        state = self._user.state
        if (read := self._read.pop(meta.uid(pod), None)) is None:
            claims = (
                state.get(kinds.PERSISTENT_VOLUME_CLAIM, n) for _, n in volumes.claims_of(pod)
            )
            names = (claim["spec"]["volumeName"] for claim in claims)
            self._read[meta.uid(pod)] = [state.get(kinds.PERSISTENT_VOLUME, n) for n in names]
            return
        folders = [own_volumes.folder(volume["spec"]["csi"]) for volume in read]
        for volume, folder in zip(read, folders, strict=True):
            record, found = volume_state.of(volume), drive.directory(folder)
            if not found.exists or (record and volume_state.why_not_mountable(record, found)):
                return
        if len({drive.folders[folder] for folder in folders}) > 1:
            raise Violation("one moment", f"the volumes of {meta.name(pod)} differ")
        for folder in folders:
            self._accept_loss(drive, folder)
            if folder in drive.marks:
                drive.marks[folder] = replace(drive.marks[folder], expects_data=False)
        drive.mounts[meta.uid(pod)] = folders

    def _accept_loss(self, drive: Drive, folder: str) -> None:
        name, content = folder.rpartition("/")[2], drive.folders[folder]
        epoch, moment = self._may_lose.pop(name, (None, 0.0))
        written = self.written.get(name, ())
        if epoch is None or drive.marks[folder].version.epoch == epoch:
            return
        if (lost := written[len(content) :]) and self._times[lost[0]] < moment:
            raise Violation("true age", f"{name} lacks {lost[0]}, which is older than its copy")
        self.lost.append(lost)
        self.written[name] = written[: len(content)]

    def _write(self, drive: Drive, folders: list[str]) -> None:
        number = next(self._numbers)
        self._times[number] = self._user.clock.elapsed + self._offset
        for folder in folders:
            name = folder.rpartition("/")[2]
            if (found := drive.folders.get(folder)) != (written := self.written.get(name, ())):
                text = f"{folder} has {len(found or ())} numbers, but {len(written)} were written"
                raise Violation("one place", text)
            drive.folders[folder] = self.written[name] = (*written, number)
