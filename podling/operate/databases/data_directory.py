"""Reads and writes the files of PostgreSQL's data directory in a volume.

A pod can change anything in its volume at any time, and this process has more rights. So no
symbolic link is followed, and only regular files of a limited size are read. The methods block, and
raise OSError.
"""

import contextlib
import os
import stat
import struct
from collections.abc import Iterator
from pathlib import Path, PurePath
from typing import Final

from podling.operate.databases import configuration
from podling.operate.databases.plan.observations import Control, Files

FILE_MAX: Final = 1 << 20
DEPTH_MAX: Final = 3
OTHER_FILES: Final = "its volume has other files beside the data directory"
_CONTROL: Final = struct.Struct("=QIIiiqQ")
"""The start of `pg_control`, which is the same from PostgreSQL 11 on."""
_SHUT_DOWN: Final = 1
_DIRECTORY: Final = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW
_SCRATCH: Final = "pgsql_tmp.podling"
"""A base backup leaves out the files whose names begin like this."""


class DataDirectory:
    """`path` is relative to the volume."""

    def __init__(self, volume: Path, path: str, *, has_neighbors: bool = False) -> None:
        self._volume = volume
        self.path = path
        self._has_neighbors = has_neighbors

    @classmethod
    def find(cls, volume: Path) -> DataDirectory | None:
        """Return the volume's data directory, or None if it has none yet."""
        pending, found, has_neighbors = [PurePath()], None, False
        while pending:
            path = pending.pop(0)
            with contextlib.suppress(FileNotFoundError), _opened(volume, path) as folder:
                entries = _visible(folder)
                if found is None and {"PG_VERSION", "global"} <= entries.keys():
                    found = path
                    continue
                is_deepest = len(path.parts) == DEPTH_MAX or len(entries) > 16
                has_neighbors |= not all(entries.values()) or (is_deepest and bool(entries))
                pending += [path / name for name, it in entries.items() if it and not is_deepest]
        return None if found is None else cls(volume, str(found), has_neighbors=has_neighbors)

    def describe(self) -> Files | None:
        """Return what the files show, or None while `initdb` or a base backup is writing them."""
        control = self.read("global/pg_control")
        if len(control) < _CONTROL.size:
            return None
        system, _, _, state, _, _, checkpoint = _CONTROL.unpack_from(control)
        # Its lines: process, directory, time, port, socket, address, shared memory and status.
        lines = self.read("postmaster.pid").decode(errors="replace").split("\n")
        is_serving = len(lines) > 7 and bool(lines[5]) and lines[7].strip() == "ready"
        with _opened(self._volume, PurePath(self.path)) as folder:
            entries = _visible(folder)
        obstacle = OTHER_FILES if self._has_neighbors else ""
        if not entries.get("pg_wal", True):
            obstacle = "its write-ahead log is outside the data directory"
        return Files(
            self.path,
            Control(str(system), state == _SHUT_DOWN, checkpoint),
            configuration.awaited(self.read(configuration.SETTINGS)),
            is_prepared=configuration.PASSWORD in entries,
            is_standby=configuration.SIGNAL in entries,
            is_serving=is_serving,
            port=int(lines[3]) if len(lines) > 3 and lines[3].isdecimal() else 0,
            obstacle=obstacle,
        )

    def has_unlogged_tables(self) -> bool:
        """Each unlogged relation has a file from which it is emptied after a crash."""
        base = PurePath(self.path, "base")
        with _opened(self._volume, base) as folder:
            databases = [name for name in os.listdir(folder) if name.isdecimal()]
        for name in databases:
            with contextlib.suppress(FileNotFoundError), _opened(self._volume, base / name) as each:
                if any(file.endswith("_init") for file in os.listdir(each)):
                    return True
        return False

    def read(self, name: str) -> bytes:
        """Return a file's content, which is empty if there is no such file."""
        path, flags = PurePath(self.path, name), os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK
        try:
            with _opened(self._volume, path.parent) as folder:
                descriptor = os.open(path.name, flags, dir_fd=folder)
        except FileNotFoundError:
            return b""
        with open(descriptor, "rb") as file:
            found = os.fstat(descriptor)
            if not stat.S_ISREG(found.st_mode) or found.st_size > FILE_MAX:
                raise OSError(f"{name} is not a regular file of at most {FILE_MAX >> 20} MiB")
            return file.read(FILE_MAX)

    def write(self, name: str, content: bytes) -> None:
        """Replace a file durably with one that only the server's user can read."""
        if content and self.read(name) == content:
            return
        with _opened(self._volume, PurePath(self.path)) as folder:
            owner = os.stat("PG_VERSION", dir_fd=folder, follow_symlinks=False)
            with contextlib.suppress(FileNotFoundError):
                os.unlink(_SCRATCH, dir_fd=folder)
            flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL
            with open(os.open(_SCRATCH, flags, 0o600, dir_fd=folder), "wb") as file:
                os.fchown(file.fileno(), owner.st_uid, owner.st_gid)
                file.write(content)
                file.flush()
                os.fsync(file.fileno())
            os.rename(_SCRATCH, name, src_dir_fd=folder, dst_dir_fd=folder)
            os.fsync(folder)

    def remove(self, name: str) -> None:
        with _opened(self._volume, PurePath(self.path)) as folder:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(name, dir_fd=folder)
            os.fsync(folder)


def _visible(folder: int) -> dict[str, bool]:
    """Return whether each entry is a directory. The server's home may have a shell's history."""
    with os.scandir(folder) as entries:
        return {e.name: e.is_dir(follow_symlinks=False) for e in entries if e.name[0] != "."}


@contextlib.contextmanager
def _opened(volume: Path, path: PurePath) -> Iterator[int]:
    folder = os.open(volume, os.O_RDONLY | os.O_DIRECTORY)
    try:
        for part in path.parts:
            outer, folder = folder, os.open(part, _DIRECTORY, dir_fd=folder)
            os.close(outer)
        yield folder
    finally:
        os.close(folder)
