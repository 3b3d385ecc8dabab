"""Stores each local volume's `Mark`: the file that says which data its directory holds.

The mark of DRIVER/NODE/NAME is VOLUMES/.marks.1/DRIVER/NODE/NAME, so it is kept and lost with the
volumes. The kubelet mounts a volume while it holds the marks' lock. The machine agent holds the
same lock while it closes a volume and looks for its pods. So either the agent sees the pod, or the
kubelet sees that the volume is closed.
"""

import contextlib
import fcntl
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import msgspec

from podling.aiokit.files import durable_files
from podling.kube.objects.volume_state import Directory, Mark

FOLDER: Final = ".marks.1"


class VolumeMarks:
    """Reads and writes the marks of this machine's volume directories.

    Directories are named as by `own_volumes.folder`. The methods block, and raise OSError.
    """

    def __init__(self, volumes: Path) -> None:
        self._volumes = volumes
        self._marks = volumes / FOLDER

    @contextlib.contextmanager
    def locked(self) -> Iterator[None]:
        """Lock all marks, to check or change one and act on it. Keep the block short."""
        durable_files.make_folder(self._marks, 0o700)
        with (self._marks / "lock").open("a") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            yield

    def folders(self) -> list[str]:
        """Return the directories that have a mark."""
        return sorted(str(each.relative_to(self._marks)) for each in self._marks.glob("*/*/[!.]*"))

    def read(self, folder: str) -> Mark | None:
        """Return a directory's mark, or None if it has no readable one."""
        try:
            return msgspec.json.decode((self._marks / folder).read_bytes(), type=Mark)
        except FileNotFoundError, msgspec.DecodeError:
            return None

    def write(self, folder: str, mark: Mark) -> None:
        """Replace a directory's mark durably."""
        if mark != self.read(folder):
            durable_files.make_folder((self._marks / folder).parent, 0o700)
            durable_files.write(self._marks / folder, msgspec.json.encode(mark))

    def remove(self, folder: str) -> None:
        with contextlib.suppress(FileNotFoundError):
            (self._marks / folder).unlink()
            durable_files.sync_folder((self._marks / folder).parent)

    def directory(self, folder: str) -> Directory:
        mark = self.read(folder)
        try:
            with os.scandir(self._volumes / folder) as entries:
                return Directory(mark, is_empty=next(entries, None) is None)
        except FileNotFoundError, NotADirectoryError:
            return Directory(mark, exists=False)
        except PermissionError:  # A pod has closed it, so it is not a new one.
            return Directory(mark)
