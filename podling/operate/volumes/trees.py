"""Lists and opens the files of a volume. No path is resolved through a symbolic link in it."""

import contextlib
import os
import stat
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

_DIRECTORY: Final = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW


class Found(NamedTuple):
    """A name in a volume. Access times are left out, since reading changes them."""

    path: bytes
    identity: tuple[int, int]
    mode: int
    uid: int
    gid: int
    size: int
    modified: int
    changed: int
    link: bytes


class Tree:
    """A volume's directory. Its methods raise OSError, and it must be closed."""

    def __init__(self, root: Path) -> None:
        self._root = os.open(root, os.O_RDONLY | os.O_DIRECTORY)
        self._last: tuple[bytes, int] | None = None

    def close(self) -> None:
        self._forget()
        os.close(self._root)

    def walk(self) -> Iterator[Found]:
        """Yield everything but devices and sockets, each directory before its contents.

        What vanishes meanwhile is left out.
        """
        self._forget()
        yield _found(b"", os.fstat(self._root), b"")
        waiting = [b""]
        while waiting:
            folder = waiting.pop()
            with contextlib.suppress(FileNotFoundError, NotADirectoryError):
                for found in self._list(folder):
                    if stat.S_ISDIR(found.mode):
                        waiting.append(found.path)
                    yield found
        self._forget()

    def parent(self, path: bytes) -> tuple[int, bytes]:
        """Return a descriptor of a path's directory, valid until the next call, and its name."""
        folder, _, name = path.rpartition(b"/")
        return self._folder(folder), name or b"."

    def open(self, path: bytes, flags: int) -> int:
        parent, name = self.parent(path)
        return os.open(name, flags | os.O_NOFOLLOW | os.O_NONBLOCK, 0o600, dir_fd=parent)

    def _list(self, folder: bytes) -> Iterator[Found]:
        parent, prefix = self._folder(folder), folder and folder + b"/"
        for name in sorted(map(os.fsencode, os.listdir(parent))):
            try:
                status = os.lstat(name, dir_fd=parent)
                kind = stat.S_IFMT(status.st_mode)
                link = os.readlink(name, dir_fd=parent) if kind == stat.S_IFLNK else b""
            except FileNotFoundError:
                continue
            if kind in (stat.S_IFREG, stat.S_IFDIR, stat.S_IFLNK, stat.S_IFIFO):
                yield _found(prefix + name, status, link)

    def _folder(self, path: bytes) -> int:
        if self._last is None or self._last[0] != path:
            self._forget()
            descriptor = os.open(".", _DIRECTORY, dir_fd=self._root)
            for name in path.split(b"/") if path else ():
                above = descriptor
                try:
                    descriptor = os.open(name, _DIRECTORY, dir_fd=above)
                finally:
                    os.close(above)
            self._last = path, descriptor
        return self._last[1]

    def _forget(self) -> None:
        if self._last is not None:
            os.close(self._last[1])
            self._last = None


def _found(path: bytes, status: os.stat_result, link: bytes) -> Found:
    return Found(
        path,
        (status.st_dev, status.st_ino),
        status.st_mode,
        status.st_uid,
        status.st_gid,
        status.st_size,
        status.st_mtime_ns,
        status.st_ctime_ns,
        link,
    )
