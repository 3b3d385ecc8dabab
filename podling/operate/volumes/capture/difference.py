"""Reads the files of one volume that may have changed, and sends what differs from its index.

A file's *stamp* is a hash of its inode, size and times. It is *proven*, and then odd, if any later
change of the file must change it. A listing reads only the files without an equal proven stamp.
"""

import bisect
import contextlib
import errno
import itertools
import os
import stat
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final, Protocol

import msgspec
from msgspec.structs import replace
from xxhash import xxh3_64_intdigest

from podling.operate.volumes import attributes
from podling.operate.volumes.capture import blocks
from podling.operate.volumes.capture.blocks import BLOCK, Run, Sums
from podling.operate.volumes.capture.index import DIRECTORY, OTHER, File, Index, Name
from podling.operate.volumes.capture.journal import CLOSED, LIST, MODIFIED, REMOVED, Journal
from podling.operate.volumes.capture.open_files import INODE_MASK, OpenFiles
from podling.operate.volumes.changes import Attributes, Data, Edit, Gone, Item, Known, Put, Resize
from podling.operate.volumes.records import Entry
from podling.operate.volumes.trees import KINDS, Tree

LARGE: Final = 1 << 20
"""From this size, a file's transfer can be resumed, and its appends are read on their own."""
_VANISHED: Final = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.ENXIO)
_SQLITE: Final = b"SQLite format 3\0"


class Output(Protocol):
    def write(self, change: Edit) -> None: ...

    def check(self) -> None:
        """Raise if the work must end. It can be continued later."""


class Difference:
    """Keeps a copy of one volume up to date, file by file. Its methods raise OSError."""

    def __init__(self, position: int, root: Path, journal: Journal, boot: str) -> None:
        """A power cut can keep a file's times and lose its data, so stamps depend on `boot`."""
        self._position, self.journal = position, journal
        self._boot = xxh3_64_intdigest(boot.encode())
        self.tree, self.index = Tree(root), Index()
        self._has_ids = os.geteuid() == 0
        """An ordinary user's pods have only that user's ID, whichever number they see for it."""
        self.opened = OpenFiles()
        self.pending: dict[bytes, int] = {b"": LIST}
        """The paths that the next `update` examines, with their events."""
        self.unproven: set[bytes] = set()
        self.missing: set[bytes] = set()
        """The names that were written, and then not found."""
        self.appended: set[bytes] = set()
        """The files of which only the end was read."""
        self.sent = self.sent_bytes = self.read_bytes = 0

    def close(self) -> None:
        self.journal.close()
        self.tree.close()
        self.index.close()

    def learn(self, fact: Known | Put) -> None:
        """Add to the index what the machine that stores the copy says that it has."""
        if isinstance(fact, Known):
            self.index.save(File(fact.file, size=fact.size, sums=fact.sums), 0)
            self.index.release(fact.file)
            return
        item = fact.item
        number = DIRECTORY if stat.S_ISDIR(item.entry.mode) else item.file
        self.index.put(item.entry.path, Name(number, fact.stamp & ~1, _digest(item)), None)
        self.index.restamp(number, fact.stamp)

    def queue(self, paths: Iterable[bytes], events: int = 0) -> None:
        for path in paths:
            self.pending[path] = self.pending.get(path, 0) | events

    def update(self, out: Output) -> None:
        """Examine all pending paths, each directory before its contents."""
        self.tree.forget()
        while self.pending:
            for path in sorted(self.pending):
                out.check()
                parent = self.index.name(path.rpartition(b"/")[0])
                # The listing of a new directory will find this, if it has not been made yet.
                if not path or (parent and parent.number == DIRECTORY):
                    events = self.pending[path]
                    if self._examine(path, events, self.index.name(path), out) and events & LIST:
                        self._list(path, out)
                del self.pending[path]

    def prune(self, out: Output | None) -> None:
        """Forget deleted files. With `out`, the copy frees their space before its next commit."""
        for number in self.index.prune():
            if out:
                self._send(Resize(self._position, number, 0), out)

    def is_unchanged(self, path: bytes, *, needs_proof: bool) -> bool:
        """Return whether a path still has the stamp with which it was sent."""
        name, status = self.index.name(path), self._status(path)
        if name is None or status is None:
            return name is None and status is None
        return self._hash(status) | 1 == (name.stamp if needs_proof else name.stamp | 1)

    def check_appends(self, out: Output) -> bool:
        """Return whether the files of which only the end was read have not changed otherwise."""
        for path in sorted(self.appended):
            with contextlib.ExitStack() as closing:
                if (source := self._open(path)) is not None:
                    closing.callback(os.close, source)
                if source is None or not self._has_only_grown(path, source, out):
                    self.queue([path], MODIFIED | CLOSED)
                    return False
            self.appended.remove(path)
        return True

    def _has_only_grown(self, path: bytes, source: int, out: Output) -> bool:
        status, name = os.fstat(source), self.index.name(path)
        file = self.index.file(inode := status.st_ino & INODE_MASK, status.st_dev, None)
        if not (name and name.number == file.number) or inode in self.opened.overwritable:
            return False
        for count, runs in Sums(file.sums).compare(source, file.size):
            self.read_bytes += count
            out.check()
            if runs:
                return False
        return os.fstat(source).st_size >= file.size

    def _examine(self, path: bytes, events: int, name: Name | None, out: Output) -> bool:
        """Send what has changed at a path, and return whether that is a directory."""
        status = self._status(path)
        if status is None or stat.S_IFMT(status.st_mode) not in KINDS or self._is_left_out(path):
            if status is None and events & MODIFIED:
                self.missing.add(path)
            if name and not events & REMOVED:
                # Reading the directory waits for a rename that has not queued its event yet.
                with _unless_vanished(), os.scandir(self.tree.parent(path)[0]) as entries:
                    next(entries, None)
            self._remove(path, name, out)
            return False
        is_directory = stat.S_ISDIR(status.st_mode)
        if name and name.number == DIRECTORY and not is_directory:
            self._remove(path, name, out)
            name = None
        is_written = events & MODIFIED or self._is_mapped(status)
        if name is None or is_written or name.stamp != self._hash(status) | 1:
            if stat.S_ISREG(status.st_mode):
                self._examine_file(path, events, name, out)
            else:
                self._examine_other(path, status, name, out)
        return is_directory

    def _list(self, folder: bytes, out: Output) -> None:
        names: list[bytes] | None = None
        with _unless_vanished():
            self.journal.watch(folder, directory := self.tree.folder(folder))
            names = sorted(map(os.fsencode, os.listdir(directory)))
        if names is None or not self._examine(folder, 0, self.index.name(folder), out):
            return
        prefix, is_new = folder and folder + b"/", True
        for path in self.index.children(folder):
            is_new, at = False, bisect.bisect_left(names, name := path[len(prefix) :])
            if names[at : at + 1] != [name]:
                self._remove(path, self.index.name(path), out)
        for name in names:
            out.check()
            path = prefix + name
            if self._examine(path, 0, None if is_new else self.index.name(path), out):
                self.queue([path], LIST)

    def _remove(self, top: bytes, name: Name | None, out: Output) -> None:
        """Remove a path from the copy, and first all below it."""
        waiting = [(top, name)] if name else []
        while waiting:
            out.check()
            path, name = waiting[-1]
            if name.number == DIRECTORY:
                below = itertools.islice(self.index.children(path), 1000)
                if found := [(each, old) for each in below if (old := self.index.name(each))]:
                    waiting += found
                    continue
                self.journal.unwatch(path)
            self._send(Gone(self._position, path), out)
            self.index.remove(*waiting.pop())
            self.appended.discard(path)

    def _examine_other(
        self, path: bytes, status: os.stat_result, name: Name | None, out: Output
    ) -> None:
        number, link = OTHER, b""
        its_attributes: Attributes = ()
        try:
            if stat.S_ISDIR(status.st_mode):
                number, its_attributes = DIRECTORY, attributes.read(self.tree.folder(path))
            elif stat.S_ISLNK(status.st_mode):
                parent, last = self.tree.parent(path)
                link = os.readlink(last, dir_fd=parent)
        except OSError as error:
            if error.errno not in (*_VANISHED, errno.EINVAL):
                raise
            return
        item = Item(self._entry(path, status, 0, link), 0, its_attributes)
        self._put(item, Name(number, self._stamp(status), _digest(item)), name, out)

    def _examine_file(self, path: bytes, events: int, name: Name | None, out: Output) -> None:
        if (source := self._open(path)) is None:
            return
        try:
            if not stat.S_ISREG((status := os.fstat(source)).st_mode):
                return
            inode, stamp = status.st_ino & INODE_MASK, self._stamp(status)
            file = self.index.file(inode, status.st_dev, name)
            entry = self._entry(path, status, status.st_size, b"")
            item = Item(entry, file.number, attributes.read(source))
            digest, start = _digest(item), 0
            is_append = events & (MODIFIED | CLOSED) == MODIFIED and self.opened.is_append_only(
                inode
            )
            if is_append and LARGE <= file.size <= status.st_size:
                start, stamp = file.size, stamp & ~1
                self.appended.add(path)
            else:
                self.appended.discard(path)
            try:
                if events & MODIFIED or file.stamp != stamp or not stamp & 1:
                    if file.size < LARGE <= status.st_size:  # A new sender finds it by its name.
                        self._resize(file, status.st_size, out)
                        name = self._put(item, Name(file.number, 0, digest), name, out)
                    self._read(file, source, status.st_size, start, out)
                file.stamp = stamp
            finally:
                self.index.save(file, min(status.st_size, status.st_blocks * 512))
                if not (file.stamp or (name and name.number == file.number)):
                    self.index.release(file.number)
        finally:
            os.close(source)
        self._put(item, Name(file.number, stamp, digest), name, out)
        for other in self.index.links(file.number) if status.st_nlink > 1 else ():
            if other != path:  # An event names only one of a file's hard links.
                item = replace(item, entry=replace(entry, path=other))
                new = Name(file.number, stamp, _digest(item))
                self._put(item, new, self.index.name(other), out)

    def _resize(self, file: File, size: int, out: Output) -> None:
        if size < file.size:
            (sums := Sums(file.sums)).truncate(size)
            file.sums = sums.encode()
        if size != file.size:
            file.size, file.stamp = size, 0
            self._send(Resize(self._position, file.number, size), out)

    def _read(self, file: File, source: int, size: int, start: int, out: Output) -> None:
        is_small_and_new = file.size < 0 < size <= BLOCK
        self._resize(file, size, out)
        sums, file.stamp = Sums(file.sums), 0
        reads: Iterable[tuple[int, list[Run]]]
        if is_small_and_new:
            reads = [(size, [(0, blocks.first_content(source, size))])]
        else:
            reads = sums.compare(source, size, start)
        try:
            for count, runs in reads:
                self.read_bytes += count
                for offset, data in runs:
                    self._send(Data(self._position, file.number, offset, data), out)
                    self.sent_bytes += len(data)
                    sums.note(offset, data)
                out.check()
        finally:
            file.sums = sums.encode()

    def _put(self, item: Item, new: Name, old: Name | None, out: Output) -> Name:
        if old is None or (old.digest, old.stamp | 1) != (new.digest, new.stamp | 1):
            self._send(Put(self._position, item, new.stamp), out)
        self.index.put(item.entry.path, new, old)
        if not new.stamp & 1:
            self.unproven.add(item.entry.path)
        return new

    def _send(self, change: Edit, out: Output) -> None:
        self.sent += 1
        out.write(change)

    def _entry(self, path: bytes, status: os.stat_result, size: int, link: bytes) -> Entry:
        uid, gid = (status.st_uid, status.st_gid) if self._has_ids else (0, 0)
        return Entry(path, status.st_mode, uid, gid, status.st_mtime_ns, size, link)

    def _is_mapped(self, status: os.stat_result) -> bool:
        return self.opened.is_mapped(status.st_ino & INODE_MASK) and stat.S_ISREG(status.st_mode)

    def _stamp(self, status: os.stat_result) -> int:
        """Return a file's stamp. Two changes within one tick of its file system get one ctime."""
        changed = status.st_ctime_ns
        tick = 20_000_000 if changed % 1_000_000_000 else 2_000_000_000
        # A ctime in the future is from before the clock was set back.
        is_old = changed < self.opened.began - tick or changed > time.time_ns() + 60_000_000_000
        return self._hash(status) & ~1 | (is_old and not self._is_mapped(status))

    def _hash(self, status: os.stat_result) -> int:
        times = status.st_mtime_ns, status.st_ctime_ns
        return hash((self._boot, status.st_dev, status.st_ino, status.st_size, *times))

    def _is_left_out(self, path: bytes) -> bool:
        """Return whether this is the shared memory of SQLite, which that rebuilds from its log."""
        if not path.endswith(b"-shm") or (source := self._open(path[:-4])) is None:
            return False
        try:
            return stat.S_ISREG(os.fstat(source).st_mode) and os.read(source, 16) == _SQLITE
        finally:
            os.close(source)

    def _status(self, path: bytes) -> os.stat_result | None:
        try:
            parent, name = self.tree.parent(path)
            return os.lstat(name, dir_fd=parent)
        except OSError as error:
            if error.errno not in _VANISHED:
                raise
        return None

    def _open(self, path: bytes) -> int | None:
        try:
            return self.tree.open(path, os.O_RDONLY)
        except OSError as error:
            if error.errno not in _VANISHED:
                raise
        return None


@contextlib.contextmanager
def _unless_vanished() -> Iterator[None]:
    """Ignore that a name has just been removed or replaced, since the next round learns of that."""
    try:
        yield
    except OSError as error:
        if error.errno not in _VANISHED:
            raise


def _digest(item: Item) -> int:
    return xxh3_64_intdigest(msgspec.msgpack.encode(item)) >> 1
