"""A capture whose copies are on another machine: it keeps hashes, and sends what differs."""

import itertools
import os
import stat
import time
from array import array
from collections.abc import Callable, Generator, Mapping
from dataclasses import dataclass
from pathlib import Path

from podling.node.runtime.shim import process_table
from podling.operate.volumes.capture import Changed, Kept, Moment, Writers, is_settled
from podling.operate.volumes.records import Entry
from podling.operate.volumes.replication import attributes
from podling.operate.volumes.replication.changes import (
    Attributes,
    Change,
    Data,
    Gone,
    Item,
    Put,
    Resize,
)
from podling.operate.volumes.replication.index import File, Index
from podling.operate.volumes.spool import BLOCK, Sums
from podling.operate.volumes.trees import Found


class _Volume:
    """What has been sent of one volume."""

    def __init__(self, position: int, index: Index, write: Callable[[Change], None]) -> None:
        self.position, self.index, self._write = position, index, write
        self.numbers = itertools.count(max((each.number for each in index.files), default=0) + 1)
        self.has_changed = False
        self.attributes: dict[bytes, tuple[tuple[int, int], Attributes]] = {}
        """By path, with the value of `Index.changed` at which they were read."""
        if index.boot == process_table.boot_id():
            for item, changed in zip(index.items, index.changed, strict=True):
                self.attributes[item.entry.path] = changed, item.attributes

    def send(self, change: Change) -> None:
        self.has_changed = True
        self._write(change)


@dataclass(slots=True)
class _Sent:
    """A file that the holder has, once all that was sent is committed."""

    volume: _Volume
    number: int
    size: int
    sums: Sums

    def update(self, source: int, size: int) -> Generator[int | None]:
        if size != self.size:
            if size < self.size:
                self.sums.forget_from(size)
            self.volume.send(Resize(self.volume.position, self.number, size))
            self.size = size
        for count, changed in self.sums.compare(source, size):
            yield count
            if changed:
                # The offsets in a run of adjacent blocks exceed their positions by the same amount.
                runs = itertools.groupby(enumerate(changed), lambda n: n[1][0] // BLOCK - n[0])
                for _, numbered in runs:
                    run = [each for _, each in numbered]
                    data = b"".join(block for _, block, _ in run)
                    self.volume.send(Data(self.volume.position, self.number, run[0][0], data))
                for offset, _, digest in changed:
                    self.sums.note(offset, digest)
                yield None

    def remove(self) -> None:
        """The holder removes the files that no item names."""


class Difference(Moment[_Sent]):
    """Sends the changes since some indexes, which are in the order of the volumes."""

    def __init__(
        self,
        folders: Mapping[str, Path],
        indexes: Mapping[str, Index],
        write: Callable[[Change], None],
        writers: Writers,
        limit: float,
    ) -> None:
        super().__init__(folders, writers, limit)
        self._volumes = {name: _Volume(n, indexes[name], write) for n, name in enumerate(folders)}

    def is_idle(self) -> bool:
        """Whether the volumes equal the indexes. Times only rise, so this needs no pause."""
        self.moment = time.clock_gettime(time.CLOCK_MONOTONIC)
        for name, volume in self._volumes.items():
            index = volume.index
            if index.boot != process_table.boot_id() or not all(f.stamp for f in index.files):
                return False
            known = (
                (item.entry.path, item.entry.modified, changed)
                for item, changed in zip(index.items, index.changed, strict=True)
            )
            listed = (
                (found.path, found.modified, (found.identity[1], found.changed))
                for found in self._trees[name].walk()
            )
            if any(old != new for old, new in itertools.zip_longest(known, listed)):
                return False
        return True

    def take(self) -> None:
        """Send the content of one moment. `describe` must follow for each volume."""
        for name, volume in self._volumes.items():
            index, device = volume.index, next(self._trees[name].walk()).identity[0]
            is_trusted = index.boot == process_table.boot_id() and device == index.device
            for file in index.files:
                sums = Sums({number: array("Q", part) for number, part in file.sums.items()})
                sent = _Sent(volume, file.number, file.size, sums)
                identity = (device, file.identity[1])
                self._kept[
                    name, identity if file.identity[0] == index.device else file.identity
                ] = Kept(sent, file.stamp if is_trusted else None, file.skipped)
        super().take()

    def describe(self, name: str) -> tuple[Index, bool]:
        """Send the entries that differ. Return the next index, and whether anything was sent."""
        volume, listing = self._volumes[name], self._listing[name]
        index = Index(process_table.boot_id(), listing[0].identity[0])
        before, files = {item.entry.path: item for item in volume.index.items}, {}
        has_ids = os.geteuid() == 0  # See `Capture.records`.
        for found in listing:
            number = size = 0
            if stat.S_ISREG(found.mode):
                kept = self._kept[name, found.identity]
                number, size = kept.copy.number, kept.copy.size
                sums = {n: part.tobytes() for n, part in kept.copy.sums.parts.items()}
                files[number] = File(found.identity, number, size, kept.stamp, kept.skipped, sums)
            owner = (found.uid, found.gid) if has_ids else (0, 0)
            entry = Entry(found.path, found.mode, *owner, found.modified, size, found.link)
            changed, its_attributes = volume.attributes[found.path]
            index.items.append(item := Item(entry, number, its_attributes))
            index.changed.append(changed)
            if before.pop(found.path, None) != item:
                volume.send(Put(volume.position, item))
        for path in before:
            volume.send(Gone(volume.position, path))
        index.files = list(files.values())
        return index, volume.has_changed

    def _new_copy(self, folder: str) -> _Sent:
        volume = self._volumes[folder]
        return _Sent(volume, next(volume.numbers), -1, Sums())

    def _read(self, changed: list[Changed]) -> bool:
        now = time.clock_gettime_ns(time.CLOCK_REALTIME)
        for name, listing in self._listing.items():
            known = self._volumes[name].attributes
            for found in listing:
                noted = known.get(found.path)
                if noted is None or noted[0] != (found.identity[1], found.changed):
                    known[found.path] = self._attributes(name, found, now)
                    self._check_time()
        return super()._read(changed)

    def _attributes(self, name: str, found: Found, now: int) -> tuple[tuple[int, int], Attributes]:
        changed = found.identity[1], found.changed if is_settled(found, now) else 0
        if stat.S_ISREG(found.mode) or stat.S_ISDIR(found.mode):
            return changed, attributes.read(self._trees[name], found.path)
        return changed, ()
