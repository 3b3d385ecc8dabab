"""Receives a volume's changes from the machine that has the volume, checks them, and applies them
to the stored copy.

The sender is not trusted. The changes are first written to a staging directory, and whatever could
make the copy unusable is refused while the earlier copy is still intact. The module `store`
describes how they are committed.
"""

import contextlib
import os
import re
import stat
from collections.abc import Callable, Iterator
from typing import Final

import msgspec

from podling.aiokit.files import durable_files, room
from podling.aiokit.system import portable
from podling.cluster.layout import Layout
from podling.controlplane.controllers.storage.copies.disks import Order, Replica, Source
from podling.kube.objects.volume_state import Version
from podling.operate.volumes import records, unpacking
from podling.operate.volumes.replication import arriving, attributes, locks, messages, store
from podling.operate.volumes.replication.changes import (
    Change,
    Commit,
    Data,
    Finish,
    Gone,
    Item,
    Put,
    Resize,
    Start,
)
from podling.operate.volumes.replication.messages import Base
from podling.operate.volumes.replication.store import Files, Head, Store

ITEMS_MAX: Final = 5_000_000
_KINDS: Final = (stat.S_IFREG, stat.S_IFDIR, stat.S_IFLNK, stat.S_IFIFO)
_WRITER: Final = re.compile(r"[\w-][\w.-]{0,200}")


def receive(
    layout: Layout, order: Order, token: str, ask: Callable[[dict[str, Base]], Iterator[Change]]
) -> dict[str, Version]:
    """Update the stored copies of all volumes in a request atomically, and return their versions.

    `ask` is called with the copies that this machine already has, and returns the changes. Raises
    OSError and ValueError.
    """
    stores = [Store(layout, name) for name in messages.names_in(order)]
    with (
        locks.acquired(layout, "copies", [each.name for each in stores]),
        contextlib.ExitStack() as closing,
    ):
        volumes = [_Volume(layout, *each) for each in zip(order.sources, stores, strict=True)]
        for volume in volumes:
            closing.callback(volume.close)
        for change in ask({each.folder: each.base for each in volumes if each.base}):
            if isinstance(change, Commit):
                break
            if change.volume >= len(volumes):
                raise ValueError("the received changes are for a volume that was not requested")
            volumes[change.volume].take(change)
        else:
            raise OSError("the transfer was cut off")
        versions = {each.folder: each.stage(order, token) for each in volumes}
        if changed := [each for each in volumes if each.is_staged]:
            room.check(layout.volumes, sum(each.growth for each in changed))
            for each in changed:
                each.make_way()
            store.commit(layout, token, [each.store for each in changed])
        return versions


class _Volume:
    """Checks the incoming changes of one volume, and stages them in its copy's `next` directory."""

    def __init__(self, layout: Layout, source: Source, its_store: Store) -> None:
        self._layout, self._source, self.store = layout, source, its_store
        self.folder = source.folder
        head = its_store.settle()
        self.base = Base(head.replica, head.token) if head else None
        self.is_staged = False
        self.growth = 0
        """An upper bound of the disk space, in bytes, that applying the received changes to the
        copy will need.
        """
        self._start: Start | None = None
        self._finish: Finish | None = None
        self._closing = contextlib.ExitStack()
        self._new = self._closing.enter_context(contextlib.closing(Files(its_store.next / "files")))
        self._items: dict[bytes, Item] = {}
        self._put: list[Item] = []
        self._sizes: dict[int, int] = {}
        self._old: dict[int, int] = {}
        """The size of each file in the stored copy before this transfer, by the file's number."""

    def close(self) -> None:
        with contextlib.suppress(OSError):  # The error that ended the transfer says more.
            self._closing.close()
        with contextlib.suppress(OSError):
            self.store.settle()

    def take(self, change: Start | Resize | Data | Put | Gone | Finish) -> None:
        if self._finish or isinstance(change, Start) == bool(self._start):
            raise ValueError("the received changes of a volume are out of order")
        match change:
            case Start():
                if change.base and not (self.base and self.base.token == change.base):
                    raise ValueError(
                        "the received changes are based on a copy that this machine does not have"
                    )
                store.make_folder(self._layout)
                if change.size:
                    room.check(self._layout.volumes, change.size)
                self._start = change
            case Finish():
                self._finish = change
            case Put():
                self._open()
                self._items[change.item.entry.path] = change.item
                self._put.append(change.item)
            case Gone():
                self._open()
                self._items.pop(change.path, None)
            case _:
                self._open()
                self._write(change)
        if max(len(self._items), len(self._put), len(self._sizes)) > ITEMS_MAX:
            raise OSError(f"a copy can have at most {ITEMS_MAX:,} files")

    def stage(self, order: Order, token: str) -> Version:
        """Validate the received changes, write them durably to the staging directory if there are
        any, and return the copy's new version.
        """
        if not (self._start and self._finish):
            raise ValueError("the transfer has left out one of the requested volumes")
        source, version = self._source, self._finish.version
        replica = Replica(order.cluster, source.identity, version)
        if version.epoch != source.version.epoch or version < source.version:
            raise ValueError("the received volume has another version than was requested")
        if self.base and self.base.replica.identity == replica.identity:
            if self.base.replica == replica and self._start.base and not self.is_staged:
                return version
            if version <= self.base.replica.version:
                raise OSError("the stored copy is newer than the volume that was sent")
        elif self._start.base:
            raise ValueError("the received changes are based on the copy of another volume")
        self._open()
        for writer, below in self._finish.written_by:
            if below != ".":
                unpacking.check_path(os.fsencode(below))
            if not _WRITER.fullmatch(writer) or "\0" in below:
                raise ValueError(
                    f"{writer!r} is not a valid name for the program that wrote a database"
                )
        self._check_items()
        attributes.check(self._put, self.store.next / "probe")
        content = msgspec.msgpack.encode([self._items[path] for path in sorted(self._items)])
        room.check(self.store.next, len(content))
        self._new.sync()
        self._journal.flush()
        portable.sync(self._journal.fileno())
        durable_files.write(self.store.next / "items", content)
        head = Head(replica, token, self._finish.written_by, began=order.began)
        durable_files.write(self.store.next / "head", msgspec.json.encode(head))
        return version

    def make_way(self) -> None:
        """If the stored copy holds unrelated data under this volume's name, move it to the
        `set-aside` directory, so that it is not overwritten.
        """
        if self.base and self.base.replica.identity != self._source.identity:
            arriving.set_aside(self._layout, self.store)

    def _open(self) -> None:
        """Create the staging files at the first change, so that an unchanged volume
        writes nothing.
        """
        if self.is_staged:
            return
        self.is_staged = True
        room.check(self._layout.volumes, 0)
        for folder in (self.store.path, self.store.next, self.store.next / "files"):
            durable_files.make_folder(folder, 0o700)
        self._journal = self._closing.enter_context((self.store.next / "journal").open("wb"))
        if self._start and self._start.base:
            self._items = {item.entry.path: item for item in self.store.items()}
            self._old = {item.file: item.entry.size for item in self._items.values() if item.file}
            self._sizes = self._old.copy()

    def _write(self, change: Resize | Data) -> None:
        if isinstance(change, Resize):
            self._sizes[change.file] = change.size
        elif change.offset + len(change.data) > self._sizes.get(change.file, -1):
            raise ValueError("a received block lies beyond the end of its file")
        if change.file not in self._old:
            self._new.apply(change)
            return
        if isinstance(change, Data):
            self.growth += len(change.data)
        elif change.size > self._old[change.file]:  # The file system may not allow that size.
            with (self.store.next / "probe").open("wb") as probe:
                os.unlink(probe.name)
                probe.truncate(change.size)
        record = records.encode(change)
        room.check(self._journal.fileno(), len(record))
        self._journal.write(record)

    def _check_items(self) -> None:
        if not self._is_directory(b""):
            raise ValueError("the received volume has no root directory")
        for item in self._put:
            entry, kind = item.entry, stat.S_IFMT(item.entry.mode)
            if entry.path:
                unpacking.check_path(entry.path)
            if (
                kind not in _KINDS
                or b"\0" in entry.path + entry.link
                or len(entry.path.rpartition(b"/")[2]) > 255
                or not (0 < len(entry.link) < 4096 if kind == stat.S_IFLNK else not entry.link)
                or bool(item.file) != (kind == stat.S_IFREG)
                or (item.attributes and kind not in (stat.S_IFREG, stat.S_IFDIR))
                or abs(entry.modified) >= 1 << 63
            ):
                raise ValueError(
                    f"{entry.path!r} has a name, type or attribute that copies do not allow"
                )
        for path, item in self._items.items():
            if not self._is_directory(path.rpartition(b"/")[0]):
                raise ValueError(f"{path!r} was received without its parent directory")
            if item.file and self._sizes.get(item.file) != item.entry.size:
                raise ValueError(f"{path!r} was received without all of its content")

    def _is_directory(self, path: bytes) -> bool:
        return path in self._items and stat.S_ISDIR(self._items[path].entry.mode)
