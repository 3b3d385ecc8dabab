"""Reads and writes files' extended attributes, and checks that this machine can store them.

It also checks that files can be given their user and group IDs here. Labels such as SELinux's
belong to one machine, and are not copied.
"""

import contextlib
import errno
import os
import stat
import sys
from pathlib import Path
from typing import Final

from podling.operate.volumes.changes import Attributes, Item
from podling.operate.volumes.trees import Tree

CARRIED: Final = (b"user.", b"trusted.", b"system.posix_acl_", b"security.capability")


def read(file: int) -> Attributes:
    """Return the attributes of an open file or directory. Raises OSError."""
    if sys.platform != "linux":
        return ()
    try:
        if not (names := os.listxattr(file)):
            return ()
        carried = (name for name in sorted(map(os.fsencode, names)) if name.startswith(CARRIED))
        return tuple((name, os.getxattr(file, name)) for name in carried)
    except OSError as error:
        if error.errno in (errno.ENODATA, errno.ENOTSUP):
            return ()
        raise


def write(tree: Tree, item: Item) -> None:
    """Set a file's or directory's extended attributes. Its owner must have been set already."""
    place = b"/proc/self/fd/%d/%s" % tree.parent(item.entry.path)
    os.chmod(place, 0o700)
    for name, value in sorted(item.attributes, reverse=True):  # An ACL may close it to `user.`.
        os.setxattr(place, name, value)
    os.chmod(place, stat.S_IMODE(item.entry.mode))


def check(item: Item, probe: Path) -> None:
    """Raise OSError unless a file with this owner and these extended attributes can be made here.

    `probe` is an unused path on the same file system, at which a test file is made.
    """
    uid, gid = item.entry.uid, item.entry.gid
    with contextlib.ExitStack() as removing:
        _create(probe, removing, is_directory=stat.S_ISDIR(item.entry.mode))
        for name, value in item.attributes:
            _try(probe, name, value)
        with contextlib.suppress(OSError):
            if os.geteuid() == 0:
                os.chown(probe, uid, gid)
                return
    if uid or gid:
        raise OSError(
            f"this machine cannot keep files of the user {uid} and the group {gid}, because "
            "Podling runs there without root and without enough subordinate IDs"
        )


def _create(probe: Path, removing: contextlib.ExitStack, *, is_directory: bool) -> None:
    with contextlib.suppress(FileNotFoundError):  # A crash leaves it.
        (probe.rmdir if probe.is_dir() else probe.unlink)()
    if is_directory:
        probe.mkdir(0o700)
        removing.callback(probe.rmdir)
    else:
        probe.touch(0o700)
        removing.callback(probe.unlink)


def _try(probe: Path, name: bytes, value: bytes) -> None:
    if not name.startswith(CARRIED):
        raise ValueError(f"{name!r} is not an extended attribute that copies may have")
    try:
        os.setxattr(probe, name, value)
        probe.chmod(0o700)  # An ACL sets the mode.
    except OSError as error:
        raise OSError(f"cannot store the extended attribute {name!r}: {error.strerror}") from None
