"""Measures the disk usage of directories as du(1) does, for the kubelet and the runtime."""

import asyncio
import contextlib
import os
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

from podling.aiokit.files import file_trees
from podling.node import mount_table

SECONDS_PER_INODE = 0.001
"""Seconds per inode for which a result is cached: about a hundred times the cost of the walk."""
SECONDS_MAX = 60.0


class DiskUsage(NamedTuple):
    size: int = 0
    """The disk space in bytes."""
    inodes: int = 0


class DiskMeter:
    """Measures directories in a thread, and caches each result for longer the larger it is."""

    def __init__(self) -> None:
        self._known: dict[Path, tuple[float, DiskUsage]] = {}
        self._walking = asyncio.Lock()

    async def measure(self, directories: Iterable[Path]) -> dict[Path, DiskUsage]:
        """Return the disk usage of each directory; a missing one has zero."""
        loop, wanted = asyncio.get_running_loop(), list(directories)
        async with self._walking:
            now = loop.time()
            self._known = {path: entry for path, entry in self._known.items() if entry[0] > now}
            stale = [path for path in wanted if path not in self._known]
            found = await loop.run_in_executor(None, lambda: list(map(_own_usage, stale)))
            for path, used in zip(stale, found, strict=True):
                self._known[path] = now + min(SECONDS_MAX, used.inodes * SECONDS_PER_INODE), used
            return {path: self._known[path][1] for path in wanted}


def _own_usage(directory: Path) -> DiskUsage:
    """Like `walk`, but zero if something other than memory is mounted on `directory`. That is not
    the node's space, and may never answer.
    """
    if file_trees.is_mount_point(directory):
        mount = mount_table.holding(mount_table.read(), directory.parent.resolve() / directory.name)
        if mount is None or mount.type != "tmpfs":
            return DiskUsage()
    return walk(directory)


def walk(directory: Path) -> DiskUsage:
    """Return the usage below `directory` on its own file system, without following links.
    Blocks.
    """
    sizes = sizes_by_inode(directory)
    return DiskUsage(sum(sizes.values()), len(sizes))


def sizes_by_inode(directory: Path) -> dict[int, int]:
    """Return the bytes of each file that `walk` counts, so that hard links count once. Blocks."""
    sizes: dict[int, int] = {}
    with contextlib.suppress(OSError):  # Containers change what is there meanwhile.
        for entry in file_trees.walk(directory):
            with contextlib.suppress(OSError):
                found = os.lstat(entry.name, dir_fd=entry.parent)
                sizes[found.st_ino] = found.st_blocks * 512
    return sizes
