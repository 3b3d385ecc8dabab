"""Keeps captures, backups and restores from filling a disk."""

import errno
import os
from pathlib import Path
from typing import Final

FREE_BYTES: Final = 256 << 20
FREE_INODES: Final = 1000


def free(place: Path) -> int:
    """Return the bytes that a file's disk can still take."""
    disk = os.statvfs(place)
    return max(0, disk.f_bavail * disk.f_frsize - FREE_BYTES)


def check(place: Path | int, size: int) -> None:
    """Raise OSError if `size` more bytes would leave too little of a file's disk."""
    disk = os.statvfs(place)
    lacks_inodes = disk.f_files and disk.f_favail < FREE_INODES
    if lacks_inodes or (disk.f_blocks and disk.f_bavail * disk.f_frsize - size < FREE_BYTES):
        raise OSError(errno.ENOSPC, f"the disk is too full ({FREE_BYTES >> 20} MiB are kept free)")
