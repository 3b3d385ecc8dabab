"""Checks the entries of a volume, which may come from anybody, and creates them."""

import contextlib
import os
import stat
from collections.abc import Callable
from pathlib import Path

from podling.aiokit.files import room
from podling.operate.volumes.changes import Item
from podling.operate.volumes.records import Entry
from podling.operate.volumes.replication.content import Content
from podling.operate.volumes.trees import KINDS, Tree


def link_tree(folder: Path, found: Content, write_attributes: Callable[[Tree, Item], None]) -> None:
    """Create `folder` with the committed entries of a content, whose files it links."""
    folder.mkdir(0o700)
    with contextlib.closing(Tree(folder)) as tree:
        for item in found.items():
            if item.file:
                parent, name = tree.parent(item.entry.path)
                os.link(f"{found.files}/{item.file}", name, dst_dir_fd=parent)
            else:
                room.check(found.files, 0)
                create(tree, item.entry)
        for item in found.items(reverse=True):  # A directory's mode may close it.
            describe(tree, item.entry)
            if item.attributes:
                write_attributes(tree, item)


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


def check_item(item: Item) -> None:
    """Raise ValueError unless a capture can have made this item."""
    entry, kind = item.entry, stat.S_IFMT(item.entry.mode)
    if entry.path:
        check_path(entry.path)
    if (
        kind not in KINDS
        or b"\0" in entry.path + entry.link
        or len(entry.path.rpartition(b"/")[2]) > 255
        or not (0 < len(entry.link) < 4096 if kind == stat.S_IFLNK else not entry.link)
        or bool(item.file) != (kind == stat.S_IFREG)
        or (item.attributes and kind not in (stat.S_IFREG, stat.S_IFDIR))
        or abs(entry.modified) >= 1 << 63
    ):
        raise ValueError(f"{entry.path!r} has a name, type or attribute that copies do not allow")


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
