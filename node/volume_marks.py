"""Stores a metadata file, called a `Mark`, for each local volume, which says what data its
directory holds.

The mark of DRIVER/NODE/NAME is VOLUMES/.marks.1/DRIVER/NODE/NAME, so it is kept and lost with the
volumes. The kubelet mounts a volume while it holds the lock of these files. Before a move, the
machine agent holds the same lock while it bars new pods from the volume and looks for existing
ones. So either the agent sees the pod, or the kubelet sees that it may not mount the volume.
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
    """Reads and writes the metadata files (`Mark`s) of this machine's volume directories.

    Each directory is identified by its relative path DRIVER/NODE/NAME. The methods block, and raise
    OSError.
    """

    def __init__(self, volumes: Path) -> None:
        self._volumes = volumes
        self._marks = volumes / FOLDER

    @contextlib.contextmanager
    def locked(self) -> Iterator[None]:
        """Hold the lock of all volumes' metadata files, so that one can be read or changed and
        acted on atomically.

        Keep the block short, because no volume can be mounted meanwhile.
        """
        durable_files.make_folder(self._marks, 0o700)
        with (self._marks / "lock").open("a") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            yield

    def folders(self) -> list[str]:
        """Return the relative paths of the volume directories that have a metadata file."""
        return sorted(str(each.relative_to(self._marks)) for each in self._marks.glob("*/*/[!.]*"))

    def read(self, folder: str) -> Mark | None:
        """Return the metadata of a volume's directory, or None if its file is missing
        or malformed.
        """
        try:
            return msgspec.json.decode((self._marks / folder).read_bytes(), type=Mark)
        except FileNotFoundError, msgspec.DecodeError:
            return None

    def write(self, folder: str, mark: Mark) -> None:
        """Replace the metadata file of a volume's directory, and sync it to disk."""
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
