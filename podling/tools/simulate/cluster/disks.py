"""The disks of simulated machines, with the local volumes and their copies. A fake of `Disks`.

A volume's content is the sequence of the numbers that were written to it.
"""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from random import Random

from msgspec.structs import replace

from podling.controlplane.controllers.storage.copies.disks import (
    Arrival,
    Copied,
    Disk,
    DiskError,
    HolderError,
    InUse,
    Order,
    Owned,
    Replica,
    Source,
)
from podling.controlplane.controllers.storage.copies.needs import Fitness, Needs
from podling.controlplane.controllers.storage.volume_folders import VolumeFolders
from podling.kube.objects import own_volumes
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_state import (
    Directory,
    Mark,
    State,
    Version,
    VolumeRecord,
    mismatch,
)

type Content = tuple[int, ...]
type _Copy = tuple[Replica, Content]

LATE = (1.0, 60.0)
"""The seconds after which an order arrives whose sender has long given up."""
TICK = 2.0
"""The most seconds until an owner notices that it cannot go on sending changes."""
UNNOTICED = 60.0
"""The seconds for which an owner does not notice that the holder has lost its power."""


@dataclass(slots=True)
class Drive:
    """One machine."""

    is_up: bool = True
    is_member: bool = True
    node_runs: bool = True
    is_full: bool = False
    is_previous_release: bool = False
    """Whether it neither follows volumes, nor reports ages and sizes."""
    is_busy: bool = False
    """Whether the volumes that its pods use can be copied only in a pause."""
    fitness: Fitness = field(default_factory=Fitness)
    """What it answers about the needs of any pods."""
    folders: dict[str, Content] = field(default_factory=dict)
    marks: dict[str, Mark] = field(default_factory=dict)
    copies: dict[str, _Copy] = field(default_factory=dict)
    moments: dict[str, float] = field(default_factory=dict)
    equal_at: dict[str, float] = field(default_factory=dict)
    """When each copy was last known to equal its volume, on the event loop's clock."""
    sizes: dict[str, int] = field(default_factory=dict)
    aside: list[Content] = field(default_factory=list)
    mounts: dict[str, list[str]] = field(default_factory=dict)
    """The directories of each pod that runs, by its UID."""

    def directory(self, folder: str) -> Directory:
        content = self.folders.get(folder)
        return Directory(self.marks.get(folder), content is not None, content == ())

    def is_used(self, folder: str) -> bool:
        return any(folder in each for each in self.mounts.values())


@dataclass(slots=True, eq=False)
class _Stream:
    """An order that its owner has received, and what it has last read for it."""

    order: Order
    copies: dict[str, _Copy]
    read_at: float
    is_following: bool = False
    is_cut: bool = False
    """Whether the holder has lost its power."""


class SimulatedDisks(VolumeFolders):
    """It may be called from any event loop. An order outlives the process that has sent it."""

    def __init__(self, rng: Random, latency: float) -> None:
        """`latency` is the most seconds that an order or its answer travels."""
        super().__init__(Path())
        self._rng = rng
        self._latency = latency
        self._loop = asyncio.get_running_loop()
        self.drives: dict[str, Drive] = {}
        self._streams: list[_Stream] = []
        self.orders: list[Order] = []
        """All orders to copy that were sent."""
        self.loss_rate = 0.0
        """The share of the orders that are lost or late, or whose answers are lost."""
        self.deleted: list[tuple[str, Content]] = []
        """The volume and the content of each directory that the sweeper has deleted."""

    async def make(self, csi: Object) -> None:
        node, folder = csi["volumeHandle"].partition("/")[0], own_volumes.folder(csi)
        await self._call(node, lambda drive: drive.folders.setdefault(folder, ()))

    async def remove(self, csi: Object) -> None:
        node, folder = csi["volumeHandle"].partition("/")[0], own_volumes.folder(csi)
        if node in self.members():
            await self._call(node, lambda drive: drive.folders.pop(folder, None))

    def members(self) -> Sequence[str]:
        return [node for node, drive in self.drives.items() if drive.is_member]

    async def examine(self, node: str, needs: Needs) -> Fitness:
        return await self._call(node, lambda drive: drive.fitness)

    async def look(self, node: str, folders: Sequence[str] | None = None) -> Disk:
        def report(drive: Drive) -> Disk:
            owned = {}
            for folder in drive.marks if folders is None else folders:
                if folder in drive.marks and folder not in drive.folders:
                    drive.marks[folder] = replace(drive.marks[folder], expects_data=True)
                owned[folder] = Owned(drive.directory(folder), drive.is_used(folder))
            names = drive.copies if folders is None else [*map(_name, folders)]
            copies = {name: replica for name, (replica, _) in drive.copies.items() if name in names}
            aside = tuple(map(str, range(len(drive.aside))))
            moments = {name: drive.moments[name] for name in copies}
            free = 0 if drive.is_full else 1 << 30
            disk = Disk(drive.node_runs, free, owned, copies, aside, moments)
            if drive.is_previous_release:
                return disk
            ages = {n: self._loop.time() - at for n, at in drive.equal_at.items() if n in copies}
            sizes = {folder: size for folder, size in drive.sizes.items() if folder in owned}
            orders = (each.order for each in self._streams if each.is_following)
            following = {
                source.folder: order
                for order in orders
                for source in order.sources
                if order.owner == node and source.folder in owned
            }
            return replace(disk, ages=ages, sizes=sizes, following=following)

        return await self._call(node, report)

    async def adopt(self, node: str, folder: str, identity: str) -> None:
        def adopt(drive: Drive) -> None:
            self._interrupt(node, folder=folder)
            if folder not in drive.marks or drive.marks[folder].identity != identity:
                expects_data = bool(drive.folders.get(folder)) and not drive.is_used(folder)
                drive.marks[folder] = Mark(identity, expects_data=expects_data)

        await self._call(node, adopt)

    async def copy(self, order: Order) -> Copied:
        def receive(drive: Drive) -> dict[str, _Copy]:
            for each in order.sources:
                self._interrupt(order.holder, name=_name(each.folder))
            return dict(drive.copies)

        def capture(drive: Drive) -> _Stream:
            for each in order.sources:
                self._interrupt(order.owner, folder=each.folder)
            self._streams.append(_Stream(order, _capture(drive, order, bases), self._loop.time()))
            return self._streams[-1]

        def store(drive: Drive) -> Copied:
            _store(drive, stream, bases)
            is_old = drive.is_previous_release or self.drives[order.owner].is_previous_release
            if order.interval and not is_old:
                stream.is_following = True
                self._loop.call_later(min(order.interval, TICK), self._follow, stream)
            versions = {folder: replica.version for folder, (replica, _) in stream.copies.items()}
            sizes = {folder: len(content) for folder, (_, content) in stream.copies.items()}
            return Copied(versions, sizes, 0.0, stream.is_following)

        self.orders.append(order)
        bases = await self._call(order.holder, receive, HolderError)
        stream = await self._call(order.owner, capture)
        return await self._call(order.holder, store, HolderError)

    async def stop_following(self, node: str, folder: str) -> None:
        await self._call(node, lambda _: self._interrupt(node, folder=folder))

    async def arrive(self, node: str, arrival: Arrival) -> Version:
        folder, (epoch, serial) = arrival.folder, arrival.version

        def arrive(drive: Drive) -> Version:
            self._interrupt(node, folder=folder, name=_name(folder))
            mark = drive.marks.get(folder)
            is_ours = mark and (mark.identity, mark.version.epoch) == (arrival.identity, epoch + 1)
            if mark and is_ours and mark.version.serial >= serial:
                return mark.version
            replica, content = drive.copies.get(_name(folder), (None, ()))
            is_wanted = replica and (replica.identity, replica.version.epoch) == (
                arrival.identity,
                epoch,
            )
            if not replica or not is_wanted or replica.version.serial < serial:
                raise DiskError(f"{node} does not have that copy")
            if folder in drive.folders:
                drive.aside.append(drive.folders[folder])
            del drive.copies[_name(folder)]
            drive.folders[folder] = content
            version = Version(epoch + 1, replica.version.serial)
            drive.marks[folder] = Mark(replica.identity, version, expects_data=bool(content))
            return version

        return await self._call(node, arrive)

    async def drop_copy(self, node: str, name: str, replica: Replica, *, sets_aside: bool) -> None:
        def drop(drive: Drive) -> None:
            self._interrupt(node, name=name)
            if drive.copies.get(name, (None,))[0] == replica:
                content = drive.copies.pop(name)[1]
                drive.aside += [content] if sets_aside else []

        await self._call(node, drop)

    async def drop_directory(self, node: str, folder: str, mark: Mark, *, sets_aside: bool) -> None:
        def drop(drive: Drive) -> None:
            self._interrupt(node, folder=folder)
            if drive.marks.get(folder) == mark and not drive.is_used(folder):
                del drive.marks[folder]
                if (content := drive.folders.pop(folder, None)) is not None and sets_aside:
                    drive.aside.append(content)
                elif content is not None:
                    self.deleted.append((_name(folder), content))

        await self._call(node, drop)

    def _interrupt(self, node: str, *, folder: str = "", name: str = "") -> None:
        """End the orders that read a node's directory `folder`, or write its copy `name`."""
        self._streams = [
            each
            for each in self._streams
            if not (each.order.owner == node and folder in each.copies)
            and not (each.order.holder == node and name in map(_name, each.copies))
        ]

    def _follow(self, stream: _Stream) -> None:
        if stream not in self._streams:
            return
        try:
            seconds = self._send_changes(stream)
        except DiskError:
            self._streams.remove(stream)
        else:
            self._loop.call_later(min(seconds, TICK), self._follow, stream)

    def _send_changes(self, stream: _Stream) -> float:
        """Update the copies if that is due, and return the seconds until the next update."""
        order, now = stream.order, self._loop.time()
        owner, holder = self.drives[order.owner], self.drives[order.holder]
        stream.is_cut |= not holder.is_up
        if stream.is_cut and owner.is_up and now < stream.read_at + UNNOTICED:
            return TICK
        if stream.is_cut or not (owner.is_up and owner.is_member and holder.is_member):
            raise DiskError("the connection is lost")
        if (seconds := stream.read_at + order.interval - now) > 0.001:
            return seconds
        bases = {_name(folder): each for folder, each in stream.copies.items()}
        stream.copies, stream.read_at = _capture(owner, order, bases), now
        if self._rng.random() < self.loss_rate:
            raise DiskError("the connection is lost")
        _store(holder, stream, bases)
        return order.interval

    async def _call[T](
        self, node: str, action: Callable[[Drive], T], error: type[DiskError] = DiskError
    ) -> T:
        def act() -> T:
            drive = self.drives[node]
            if not (drive.is_up and drive.is_member):
                raise error(f"{node} does not answer")
            return action(drive)

        def act_late() -> None:
            try:
                act()
            except DiskError:
                return

        await asyncio.sleep(self._rng.uniform(0, self._latency))
        if self._rng.random() < self.loss_rate:
            if delay := self._rng.choice((0, 0.001, self._rng.uniform(*LATE))):
                self._loop.call_later(delay, act_late)
            raise error(f"{node} does not answer")
        result = act()
        await asyncio.sleep(self._rng.uniform(0, self._latency))
        return result


def _capture(drive: Drive, order: Order, bases: dict[str, _Copy]) -> dict[str, _Copy]:
    return {
        each.folder: _captured(drive, order, each, bases.get(_name(each.folder)))
        for each in order.sources
    }


def _store(drive: Drive, stream: _Stream, bases: dict[str, _Copy]) -> None:
    order = stream.order
    if drive.is_full:
        raise HolderError(f"the disk of {order.holder} is full")
    if any(drive.copies.get(name) != bases.get(name) for name in map(_name, stream.copies)):
        raise HolderError(f"the copy on {order.holder} has changed meanwhile")
    for folder, new in stream.copies.items():
        name = _name(folder)
        replica, content = drive.copies.get(name, new)
        drive.aside += [content] if replica.identity != new[0].identity else []
        if drive.copies.get(name) != new:
            drive.copies[name], drive.moments[name] = new, order.began
        drive.equal_at[name] = stream.read_at


def _captured(drive: Drive, order: Order, source: Source, base: _Copy | None) -> _Copy:
    folder, wanted = source.folder, source.version
    record = VolumeRecord(format=0, cluster=0, identity=source.identity, version=wanted)
    if why := mismatch(replace(record, state=State.OPEN), drive.directory(folder)):
        raise DiskError(why)
    mark, content = drive.marks[folder], drive.folders[folder]
    replica = base[0] if base and base[0].identity == source.identity else None
    if not mark.identity or (replica and replica.version > mark.version):
        raise DiskError("its directory is not the volume")
    expects_data = bool(content) and not drive.is_used(folder)
    mark = replace(mark, closed=max(mark.closed, source.closed), expects_data=expects_data)
    drive.marks[folder] = mark
    if source.closed and drive.is_used(folder):
        raise InUse("a pod still has the volume")
    drive.sizes[folder] = len(content)
    if drive.is_busy and drive.is_used(folder) and (order.is_optional or not order.pause):
        raise DiskError("the volume does not stop changing")
    if replica and replica.version >= wanted and base == (replica, content):
        return replica, content
    version = Version(mark.version.epoch, mark.version.serial + 1)
    drive.marks[folder] = replace(mark, version=version)
    return Replica(order.cluster, mark.identity, version), content


def _name(folder: str) -> str:
    return folder.rpartition("/")[2]
