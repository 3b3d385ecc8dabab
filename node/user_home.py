"""Finds the place for what Podling keeps in a home directory, also for a user who has none.

A container that runs with an arbitrary user ID has no $HOME, or the unwritable `/`. Such a user
gets a substitute among the temporary files.
"""

import contextlib
import os
import pwd
import stat
from pathlib import Path

from podling.node import rootless


def own(name: str) -> Path | None:
    """Return `~/name`, or None if that neither exists nor can be created."""
    home = os.environ.get("HOME") or of_account()
    if not home:
        return None
    path = Path(home, name).absolute()
    nearest = next(filter(os.path.lexists, (path, *path.parents)))
    is_writable = any(os.access(each, os.W_OK | os.X_OK) for each in (home, nearest))
    return path if is_writable or nearest == path else None


def place(name: str) -> Path:
    """Return `~/name`, or else that name in the substitute, which is created. Raises OSError."""
    if path := own(name):
        return path
    home = substitute()
    with contextlib.suppress(OSError):
        home.mkdir(mode=0o700)
    if not is_private(home):
        cause = "is not a directory that only you can use" if os.path.lexists(home) else ""
        raise PermissionError(
            f"you have no writable home directory, and {home} {cause or 'cannot be created'}; "
            "set HOME to a directory of yours"
        )
    return home / name


def cache() -> Path:
    """Return the directory of Podling's cache, which may not exist yet. Raises OSError."""
    given = os.environ.get("XDG_CACHE_HOME")
    return Path(given, "podling").absolute() if given else place(".cache/podling")


def of_account() -> str:
    """Return the home directory in the user's passwd entry, or "" if there is no entry."""
    try:
        return pwd.getpwuid(rootless.machine_uid()).pw_dir
    except KeyError:
        return ""


def substitute() -> Path:
    """Return the substitute's path. Anyone could have created it, so check that it `is_private`."""
    temporary = os.environ.get("TMPDIR") or "/tmp"
    return Path(temporary, f"podling-home-{rootless.machine_uid()}").absolute()


def is_private(path: Path) -> bool:
    """Return whether this is a directory, and not a link, that no other user can use."""
    try:
        found = path.lstat()
    except OSError:
        return False
    is_closed = stat.S_ISDIR(found.st_mode) and not found.st_mode & 0o077
    return is_closed and found.st_uid == os.geteuid()
