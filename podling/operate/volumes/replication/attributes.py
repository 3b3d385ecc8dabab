"""Reads and writes files' extended attributes, and checks that this machine can store them.

It also checks that files can be given their user and group IDs here. Labels such as SELinux's
belong to one machine, and are not copied.
"""

import contextlib
import errno
import os
import stat
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from podling.operate.volumes.replication.changes import Attributes, Item
from podling.operate.volumes.trees import Tree

CARRIED: Final = (b"user.", b"trusted.", b"system.posix_acl_", b"security.capability")


def read(tree: Tree, path: bytes) -> Attributes:
    """Return the attributes of a file or directory, or none if it has gone. Raises OSError."""
    try:
        place = _place(tree, path)
        names = sorted(map(os.fsencode, os.listxattr(place, follow_symlinks=False)))
        return tuple(
            (name, os.getxattr(place, name, follow_symlinks=False))
            for name in names
            if name.startswith(CARRIED)
        )
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.ENODATA, errno.ENOTSUP):
            return ()
        raise


def write(tree: Tree, item: Item) -> None:
    """Set a file's or directory's extended attributes. Its owner must have been set already."""
    place = _place(tree, item.entry.path)
    os.chmod(place, 0o700)
    for name, value in sorted(item.attributes, reverse=True):  # An ACL may close it to `user.`.
        os.setxattr(place, name, value)
    os.chmod(place, stat.S_IMODE(item.entry.mode))


def check(items: Iterable[Item], probe: Path) -> None:
    """Raise OSError unless files with these owners and extended attributes can be created here.

    `probe` is an unused path on the same file system, at which test files are made.
    """
    owners, sets = set(), set()
    for item in items:
        owners.add((item.entry.uid, item.entry.gid))
        if item.attributes:
            sets.add((stat.S_ISDIR(item.entry.mode), item.attributes))
    for uid, gid in sorted(owners - {(0, 0)}):
        with contextlib.ExitStack() as removing:
            _create(probe, removing, is_directory=False)
            with contextlib.suppress(OSError):
                if os.geteuid() == 0:
                    os.chown(probe, uid, gid)
                    continue
            raise OSError(
                f"this machine cannot keep files of the user {uid} and the group {gid}, because "
                "Podling runs there without root and without enough subordinate IDs"
            )
    for is_directory, attributes in sets:
        with contextlib.ExitStack() as removing:
            _create(probe, removing, is_directory=is_directory)
            for name, value in attributes:
                _try(probe, name, value)


def _create(probe: Path, removing: contextlib.ExitStack, *, is_directory: bool) -> None:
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


def _place(tree: Tree, path: bytes) -> bytes:
    return b"/proc/self/fd/%d/%s" % tree.parent(path)
