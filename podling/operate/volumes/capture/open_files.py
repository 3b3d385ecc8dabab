"""Finds the files that processes could change without an event in the journal, from /proc."""

import contextlib
import os
import re
import stat
import time
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

from podling.node.runtime.shim import inspection

INODE_MASK: Final = (1 << 63) - 1
AIO_NANOSECONDS: Final = 5_000_000_000
"""For this long after it was submitted, a write of Linux's AIO may still be under way."""
_SHARED: Final = re.compile(rb" .(.).s \w+ \S+ (\d+) +(?!/dev/|/SYSV|/memfd:)(/\[aio\])?\S")
_FILE: Final = re.compile(r"/(?!dev/|memfd:)")
_FIELDS: Final = re.compile(rb"^(flags|ino):\s*(\d+)", re.MULTILINE)


@dataclass(slots=True)
class OpenFiles:
    """The inodes that some processes can write. They may be on any file system."""

    began: int = field(default_factory=time.time_ns)
    """When the search began. A mapping that it has missed changes a file's ctime after that."""
    has_processes: bool = False
    writable: set[int] = field(default_factory=set)
    overwritable: set[int] = field(default_factory=set)
    """Those of `writable` that are not only open with O_APPEND."""
    mapped: set[int] = field(default_factory=set)
    """Those that can change without a new ctime: through a shared mapping, or by AIO."""
    is_complete: bool = True
    """If a process hides its files, any file may be mapped."""

    def is_mapped(self, inode: int) -> bool:
        return inode in self.mapped or not self.is_complete

    def is_append_only(self, inode: int) -> bool:
        return inode in self.writable and inode not in self.overwritable


def find(pids: Iterable[int]) -> OpenFiles:
    """Return the files of the processes. An iterator of them is read after `began` is set."""
    found = OpenFiles()
    for pid in pids:
        found.has_processes = True
        try:
            inspection.read_proc(pid, "", lambda folder: _add(folder, found))
        except FileNotFoundError, ProcessLookupError:
            continue
        except PermissionError:
            found.is_complete &= not _has_memory(pid)  # One that is ending belongs to root.
    return found


def _has_memory(pid: int) -> bool:
    with contextlib.suppress(OSError):
        return not _read(f"/proc/{pid}/statm").startswith(b"0 ")
    return False


def _add(folder: str, found: OpenFiles) -> None:
    has_aio = False
    for write, number, aio in _SHARED.findall(_read(f"{folder}maps")):
        has_aio |= bool(aio)
        found.writable.add(inode := int(number) & INODE_MASK)
        found.overwritable.add(inode)
        if write == b"w" and not aio:
            found.mapped.add(inode)
    try:
        _add_descriptors(folder, found, has_aio=has_aio)
    except PermissionError:
        # Without AIO, the descriptors only reveal a mapping that comes and goes.
        if has_aio or os.geteuid() == 0:
            raise


def _add_descriptors(folder: str, found: OpenFiles, *, has_aio: bool) -> None:
    for name in os.listdir(f"{folder}fd"):
        with contextlib.suppress(FileNotFoundError):  # It was closed meanwhile.
            link = f"{folder}fd/{name}"
            if not _FILE.match(os.readlink(link)) or not os.lstat(link).st_mode & stat.S_IWUSR:
                continue
            fields = dict(_FIELDS.findall(_read(f"{folder}fdinfo/{name}")))
            # Following the link can hang on a file server, but Linux before 5.14 has no other way.
            inode = int(fields.get(b"ino") or os.stat(link).st_ino) & INODE_MASK
            found.writable.add(inode)
            if not int(fields[b"flags"], 8) & os.O_APPEND:
                found.overwritable.add(inode)
            if has_aio and os.stat(link).st_ctime_ns > found.began - AIO_NANOSECONDS:
                found.mapped.add(inode)


def _read(path: str) -> bytes:
    with open(path, "rb", buffering=0) as file:
        return file.readall()
