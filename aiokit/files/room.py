"""Keeps images, copies of volumes, backups and restores from filling a disk."""

import errno
import os
from pathlib import Path
from typing import Final

FREE_BYTES: Final = 256 << 20
FREE_INODES: Final = 4000
"""The space and inodes that must stay free. They are above the default eviction thresholds."""


def free(place: Path) -> int:
    """Return the bytes that a file's disk can still take."""
    disk = os.statvfs(place)
    return max(0, disk.f_bavail * disk.f_frsize - FREE_BYTES)


def check(place: Path | int, size: int) -> None:
    """Raise OSError if `size` more bytes would leave too little of a file's disk."""
    disk = os.statvfs(place)
    lacks_inodes = disk.f_files and disk.f_favail < FREE_INODES
    if lacks_inodes or (disk.f_blocks and disk.f_bavail * disk.f_frsize - size < FREE_BYTES):
        reserve = f"{FREE_BYTES >> 20} MiB and {FREE_INODES} inodes are kept free"
        text = f"the disk is too full: no space left on device ({reserve})"
        raise OSError(errno.ENOSPC, text, str(place) if isinstance(place, Path) else None)
