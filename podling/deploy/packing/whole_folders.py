"""Lists every file of a data folder for packing, with its own mode and modification time."""

import os
import stat
from collections.abc import Iterator

from podling.aiokit.text.terminal_text import one_line
from podling.deploy.packing.packed_files import Entry
from podling.node.images.layers import WHITEOUT
from podling.node.runtime.packed_label import APP


def entries(folder: str, notes: list[str]) -> Iterator[Entry]:
    """Yield an entry for everything in `folder`, and add a note for each special file that is
    skipped.

    Raises ValueError and OSError.
    """
    waiting = [folder]
    while waiting:
        path = waiting.pop()
        name, status = APP + path.removeprefix(folder), os.lstat(path)
        if f"/{WHITEOUT}" in name:
            raise ValueError(f"{one_line(path)} cannot be copied: an image cannot hold that name")
        # Files in an image belong to root, so the setuid and setgid bits are dropped.
        mode, time = status.st_mode & 0o1777, int(status.st_mtime)
        if stat.S_ISREG(status.st_mode):
            yield Entry(name, path, status, mode=mode, time=time)
        elif stat.S_ISLNK(status.st_mode):
            yield Entry(name, link=os.readlink(path), time=time)
        elif stat.S_ISDIR(status.st_mode):
            yield Entry(name, mode=mode | status.st_mode & stat.S_ISGID, time=time)
            waiting += sorted((f"{path}/{each}" for each in os.listdir(path)), reverse=True)
        else:
            notes.append(f"left out {one_line(path)}, which is a socket, a pipe or a device")
