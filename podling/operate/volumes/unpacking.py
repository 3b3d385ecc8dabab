"""Makes a volume's directory from its records, which may come from anybody."""

import contextlib
import os
import stat
from collections.abc import Iterator
from pathlib import Path

from podling.aiokit.files import room
from podling.operate.volumes.records import Block, End, Entry, Record
from podling.operate.volumes.trees import Tree


def unpack(stream: Iterator[Record], folder: Path) -> bool:
    """Create `folder` from the records after a `Begin`, and return whether they were complete.

    Raises OSError, and ValueError for records that no capture makes.
    """
    folder.mkdir(0o700)
    entries: list[Entry] = []
    with contextlib.closing(Tree(folder)) as tree, contextlib.ExitStack() as opened:
        file = None
        for record in stream:
            if isinstance(record, Entry):
                opened.close()
                room.check(folder, 0)
                if (file := create(tree, record)) is not None:
                    opened.callback(os.close, file)
                    os.ftruncate(file, record.size)
                entries.append(record)
            elif isinstance(record, Block):
                if file is None or record.offset + len(record.data) > entries[-1].size:
                    raise ValueError("a block is outside its file")
                room.check(file, len(record.data))
                if os.pwrite(file, record.data, record.offset) < len(record.data):
                    raise OSError("the disk is full")
            elif isinstance(record, End):
                for entry in reversed(entries):  # A directory's mode may close it.
                    describe(tree, entry)
                return True
            else:
                break
    return False


def create(tree: Tree, entry: Entry) -> int | None:
    """Create an entry, and return its descriptor if it is a file that needs content."""
    kind = stat.S_IFMT(entry.mode)
    if not entry.path and kind == stat.S_IFDIR:
        return None
    check_path(entry.path)
    if kind == stat.S_IFREG and not entry.link:
        return tree.open(entry.path, os.O_WRONLY | os.O_CREAT | os.O_EXCL)
    if kind == stat.S_IFREG:
        _link(tree, entry)
        return None
    parent, name = tree.parent(entry.path)
    if kind == stat.S_IFDIR:
        os.mkdir(name, 0o700, dir_fd=parent)
    elif kind == stat.S_IFLNK:
        os.symlink(entry.link, name, dir_fd=parent)
    elif kind == stat.S_IFIFO:
        os.mkfifo(name, 0o600, dir_fd=parent)
    else:
        raise ValueError(f"{entry.path!r} is a kind of file that backups do not hold")
    return None


def _link(tree: Tree, entry: Entry) -> None:
    check_path(entry.link)
    source, original = tree.parent(entry.link)
    if not stat.S_ISREG(os.lstat(original, dir_fd=source).st_mode):
        raise ValueError(f"{entry.path!r} is a hard link to something that is no file")
    source = os.dup(source)
    try:
        parent, name = tree.parent(entry.path)
        os.link(original, name, src_dir_fd=source, dst_dir_fd=parent)
    finally:
        os.close(source)


def check_path(path: bytes) -> None:
    """Raise ValueError unless a path stays within a volume."""
    if {b"", b".", b".."} & set(path.split(b"/")):
        raise ValueError(f"{path!r} is no path within a volume")


def describe(tree: Tree, entry: Entry) -> None:
    """Give what was created its owner, time and mode."""
    parent, name = tree.parent(entry.path)
    if os.geteuid() == 0:
        os.chown(name, entry.uid, entry.gid, dir_fd=parent, follow_symlinks=False)
    os.utime(name, ns=(entry.modified, entry.modified), dir_fd=parent, follow_symlinks=False)
    if not stat.S_ISLNK(entry.mode):
        os.chmod(name, stat.S_IMODE(entry.mode), dir_fd=parent)
