"""Opens the files of a volume. No path is resolved through a symbolic link in it."""

import contextlib
import os
import stat
from pathlib import Path
from typing import Final

KINDS: Final = (stat.S_IFREG, stat.S_IFDIR, stat.S_IFLNK, stat.S_IFIFO)
"""What copies and backups hold: all but devices and sockets."""
_DIRECTORY: Final = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW


class Tree:
    """A volume's directory. Its methods raise OSError, and it must be closed."""

    def __init__(self, root: Path) -> None:
        self._path = root
        self._root = os.open(root, os.O_RDONLY | os.O_DIRECTORY)
        self._last: tuple[bytes, int] | None = None

    def close(self) -> None:
        self.forget()
        os.close(self._root)

    def is_replaced(self) -> bool:
        """Return whether the path of the volume now leads to another directory."""
        return not os.path.samestat(os.stat(self._path), os.fstat(self._root))

    def parent(self, path: bytes) -> tuple[int, bytes]:
        """Return a descriptor of a path's directory, valid until the next call, and its name."""
        folder, _, name = path.rpartition(b"/")
        return self.folder(folder), name or b"."

    def open(self, path: bytes, flags: int) -> int:
        parent, name = self.parent(path)
        return os.open(name, flags | os.O_NOFOLLOW | os.O_NONBLOCK, 0o600, dir_fd=parent)

    def folder(self, path: bytes) -> int:
        """Return a descriptor of a directory, which is valid until the next call."""
        if self._last is None or self._last[0] != path:
            self.forget()
            descriptor = os.open(".", _DIRECTORY, dir_fd=self._root)
            for name in path.split(b"/") if path else ():
                above = descriptor
                try:
                    descriptor = os.open(name, _DIRECTORY, dir_fd=above)
                finally:
                    os.close(above)
            self._last = path, descriptor
        return self._last[1]

    def forget(self) -> None:
        """Look the last directory up again at its next use, since it may have been renamed."""
        if self._last is not None:
            os.close(self._last[1])
            self._last = None


def size(root: Path) -> int:
    """Return about how many bytes the files below a directory take. Its pods may be changing it."""
    total, linked, waiting = 0, set(), [b""]
    with contextlib.closing(Tree(root)) as tree:
        while waiting:
            folder = waiting.pop()
            with contextlib.suppress(OSError), os.scandir(tree.folder(folder)) as entries:
                for entry in entries:
                    if entry.is_dir(follow_symlinks=False):
                        waiting.append(os.path.join(folder, os.fsencode(entry.name)))
                    elif (status := entry.stat(follow_symlinks=False)).st_ino not in linked:
                        total += min(status.st_size, status.st_blocks * 512)
                        if status.st_nlink > 1:
                            linked.add(status.st_ino)
    return total
