"""Extended attributes, and whether this machine can keep them and the owners of a volume's files.

Labels such as SELinux's belong to a machine, and stay there.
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
    """Set the attributes of a file or directory that has its owner, and leave its mode."""
    place = _place(tree, item.entry.path)
    os.chmod(place, 0o700)
    for name, value in sorted(item.attributes, reverse=True):  # An ACL may close it to `user.`.
        os.setxattr(place, name, value)
    os.chmod(place, stat.S_IMODE(item.entry.mode))


def check(items: Iterable[Item], trial: Path) -> None:
    """Raise OSError unless these could be created here. `trial` is a free path on that disk."""
    owners, sets = set(), set()
    for item in items:
        owners.add((item.entry.uid, item.entry.gid))
        if item.attributes:
            sets.add((stat.S_ISDIR(item.entry.mode), item.attributes))
    for uid, gid in sorted(owners - {(0, 0)}):
        with contextlib.ExitStack() as removing:
            _create(trial, removing, is_directory=False)
            with contextlib.suppress(OSError):
                if os.geteuid() == 0:
                    os.chown(trial, uid, gid)
                    continue
            raise OSError(
                f"it cannot keep files of the user {uid} and the group {gid}, because Podling "
                "runs there without root and without enough subordinate IDs"
            )
    for is_directory, attributes in sets:
        with contextlib.ExitStack() as removing:
            _create(trial, removing, is_directory=is_directory)
            for name, value in attributes:
                _try(trial, name, value)


def _create(trial: Path, removing: contextlib.ExitStack, *, is_directory: bool) -> None:
    (trial.mkdir if is_directory else trial.touch)(0o700)
    removing.callback(trial.rmdir if is_directory else trial.unlink)


def _try(trial: Path, name: bytes, value: bytes) -> None:
    if not name.startswith(CARRIED):
        raise ValueError(f"{name!r} is an attribute that copies do not hold")
    try:
        os.setxattr(trial, name, value)
        trial.chmod(0o700)  # An ACL sets the mode.
    except OSError as error:
        raise OSError(f"it cannot keep the attribute {name!r}: {error.strerror}") from None


def _place(tree: Tree, path: bytes) -> bytes:
    return b"/proc/self/fd/%d/%s" % tree.parent(path)
