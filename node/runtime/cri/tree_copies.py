"""Copies files out of images and volumes, without ever following a symbolic link.

A running pod may change either side at any moment, so each entry is opened relative to its
directory, and used through its descriptor. Everything here blocks, and raises OSError.
"""

import contextlib
import os
import shutil
import stat
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Final

from podling.node import layer_deletions
from podling.node.images.overlay import Overlay, Parts

LINKS_MAX: Final = 200
"""How many files keep their hard links in a copy. Each takes a descriptor."""


@dataclass(frozen=True, slots=True)
class Source:
    """A file or a directory to copy."""

    path: str
    image: Overlay | None = None
    """The layers that have it at `parts`, unless it is in a volume."""
    parts: Parts = ()

    def children(self, descriptor: int) -> Iterator[tuple[str, Source]]:
        if self.image is None:
            for name in os.listdir(path_of(descriptor)):
                yield name, Source(f"{path_of(descriptor)}/{name}")
            return
        names = {name for each in self.image.merged(self.parts) for name in os.listdir(each)}
        for name in sorted(names if self.parts else names - {layer_deletions.NAME}):
            if path := self.image.visible((*self.parts, name)):
                yield name, Source(path, self.image, (*self.parts, name))


@dataclass(slots=True)
class TreeCopy:
    """One copy, which keeps modes, times and links. It leaves out devices and sockets."""

    access: Callable[[os.stat_result], tuple[int, int, int]]
    """Returns the owner, the group and the mode for the copy of a file."""
    is_durable: bool = False
    _linked: dict[tuple[int, int], int] = field(default_factory=dict)
    """The descriptor of the first copy of each file that has several names."""

    def contents(self, source: Source, directory: int) -> None:
        """Copy what is in the directory `source` into an open directory."""
        try:
            with opened(source.path) as original:
                for name, child in source.children(original):
                    self.entry(child, name, directory)
        finally:
            self.close()

    def close(self) -> None:
        """Call this after `entry`."""
        while self._linked:
            os.close(self._linked.popitem()[1])

    def entry(self, source: Source, name: str, directory: int) -> None:
        """Copy `source` to the new entry `name` of an open directory."""
        with opened(source.path) as original:
            status = os.fstat(original)
            if stat.S_ISLNK(status.st_mode):
                os.symlink(os.readlink("", dir_fd=original), name, dir_fd=directory)
                with contextlib.suppress(OSError):
                    os.lchown(f"{path_of(directory)}/{name}", *self.access(status)[:2])
            elif stat.S_ISREG(status.st_mode):
                self._file(original, name, directory)
            elif stat.S_ISDIR(status.st_mode):
                os.mkdir(name, 0o700, dir_fd=directory)
                with opened(f"{path_of(directory)}/{name}", os.O_DIRECTORY) as copy:
                    for child_name, child in source.children(original):
                        self.entry(child, child_name, copy)
                    self.attributes(status, copy)

    def attributes(self, status: os.stat_result, copy: int) -> None:
        """Give an open file the owner, the mode and the times that follow from `status`."""
        user, group, mode = self.access(status)
        try:
            os.fchown(copy, user, group)
        except OSError:  # Without that ID, the node's own user plays its part in a container.
            mode &= ~stat.S_ISUID
        if os.geteuid() and stat.S_ISDIR(status.st_mode):
            mode |= stat.S_IRWXU  # Only root can move or empty a directory that is closed.
        os.fchmod(copy, mode)
        os.utime(copy, ns=(status.st_atime_ns, status.st_mtime_ns))
        if self.is_durable:
            os.fsync(copy)

    def _file(self, original: int, name: str, directory: int) -> None:
        status = os.fstat(original)
        identity = status.st_dev, status.st_ino
        if identity in self._linked:
            with contextlib.suppress(OSError):  # The volume may have no hard links.
                os.link(path_of(self._linked[identity]), name, dst_dir_fd=directory)
                return
        flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL
        with (
            open(path_of(original), "rb") as reader,
            open(os.open(name, flags, 0o600, dir_fd=directory), "wb") as writer,
        ):
            shutil.copyfileobj(reader, writer)
            writer.flush()
            self.attributes(status, writer.fileno())
            if (
                status.st_nlink > 1
                and identity not in self._linked
                and len(self._linked) < LINKS_MAX
            ):
                self._linked[identity] = os.dup(writer.fileno())


@contextlib.contextmanager
def opened(path: str, flags: int = os.O_PATH) -> Iterator[int]:
    """Yield a descriptor of `path` itself, and not of what it links to."""
    descriptor = os.open(path, flags | os.O_NOFOLLOW)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def path_of(descriptor: int) -> str:
    return f"/proc/self/fd/{descriptor}"
