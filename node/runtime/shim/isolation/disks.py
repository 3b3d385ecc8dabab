"""The disks of the node, as device files: who can read one finds every file of the node there."""

import os
import stat
from collections.abc import Iterator

NO_DEVICES = frozenset({"fd", "mqueue", "pts", "shm"})
"""Directories in /dev that hold something else, and may hold much of it."""


def readable_disks() -> tuple[str, ...]:
    """Block devices that this user may read. Takes half a millisecond."""
    return tuple(path for path in _block_devices("/dev") if os.access(path, os.R_OK))


def _block_devices(directory: str) -> Iterator[str]:
    with os.scandir(directory) as entries:
        for entry in entries:
            if entry.is_dir(follow_symlinks=False):
                if entry.name not in NO_DEVICES:
                    yield from _block_devices(entry.path)
            elif stat.S_ISBLK(entry.stat(follow_symlinks=False).st_mode):
                yield entry.path
