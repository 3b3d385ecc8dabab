"""The projects' backups that are being uploaded to this machine, at most one for each.

Nothing is synced, since a file's checksum is checked when it is used. These functions block, and
raise OSError, and ValueError for an invalid name.
"""

import contextlib
import os
import re
from pathlib import Path
from typing import Final

from podling.aiokit.files import room
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.layout import Layout

KEPT_SECONDS: Final = 3600.0
"""How long an upload that makes no progress can be continued."""


def file(layout: Layout, namespace_uid: str, digest: str) -> Path:
    if not re.fullmatch(r"[-\w]+\.[0-9a-f]{32}", name := f"{namespace_uid}.{digest}"):
        raise ValueError(f"{name!r} is not the name of an upload")
    return layout.restore_uploads / name


def write(layout: Layout, namespace_uid: str, digest: str, offset: int, part: bytes) -> int:
    """Write a part unless earlier ones are missing, and return the bytes that the file has."""
    path = file(layout, namespace_uid, digest)
    if not path.exists():
        path.parent.mkdir(0o700, parents=True, exist_ok=True)
        remove(layout, namespace_uid)
    with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as upload:
        if part and offset <= upload.seek(0, os.SEEK_END):
            room.check(upload.fileno(), len(part))
            upload.seek(offset)
            upload.write(part)
        return upload.seek(0, os.SEEK_END)


def remove(layout: Layout, namespace_uid: str = "") -> None:
    """Remove a project's upload, and those that any project has abandoned."""
    for each in layout.restore_uploads.glob("*"):
        with contextlib.suppress(FileNotFoundError):
            idle = system_wall_clock() - each.stat().st_mtime
            if each.stem == namespace_uid or idle >= KEPT_SECONDS:
                each.unlink()
