"""Finds the home directories, of which containers on the node's files see only what they are given.

All paths are absolute and have no symlinks.
"""

import contextlib
import os
from pathlib import Path
from typing import Final

from podling.node import user_home

_USUAL: Final = ("/home", "/mnt/c/Users", "/root")
_HOLDERS: Final = ("home", "homes", "users")
"""The names of directories in which each entry is a home, also of accounts that LDAP has."""
_PEOPLE: Final = range(1000, 65534)
_SYSTEM: Final = frozenset(
    {
        "/", "/bin", "/dev", "/dev/shm", "/etc", "/opt", "/proc", "/run", "/sbin", "/sys", "/tmp",
        "/usr", "/usr/bin", "/usr/local", "/usr/sbin", "/var", "/var/lib", "/var/tmp",
    }
)  # fmt: skip
"""Some accounts have one of these in place of a home."""


def own() -> list[Path]:
    """Return $HOME, the account's own home and their substitute, as they are spelled."""
    homes = [os.environ.get("HOME", ""), user_home.of_account()]
    if user_home.is_private(substitute := user_home.substitute()):
        homes.append(str(substitute))
    return [Path(home) for home in dict.fromkeys(homes) if os.path.isdir(home)]


def for_state() -> Path:
    """Return the home in which this user's state is kept. Raises OSError."""
    user_home.place(".local/state/podling")  # This creates the substitute for a missing home.
    # Under sudo, $HOME may be that of another user, who could not remove root's files.
    for home in own():
        if home.stat().st_uid == os.geteuid():
            return home
    raise PermissionError("no home directory belongs to this user")


def is_for_one_purpose(directory: str) -> bool:
    """Whether a directory is neither a home nor one that all programs share, such as /tmp."""
    return directory not in _SYSTEM and directory not in find()


def find() -> tuple[str, ...]:
    """Return the user's homes, and the directories that are or hold those of other accounts."""
    found = {os.path.realpath(home) for home in own()}
    found |= {str(above) for home in found if (above := Path(home).parent).name.lower() in _HOLDERS}
    # Looking at each home in /home could mount it, or wait for its server.
    others = (home for home in _of_people() if not home.startswith("/home/"))
    found |= {os.path.realpath(path) for path in (*_USUAL, *others) if os.path.isdir(path)}
    return tuple(sorted(found - _SYSTEM))


def _of_people() -> list[str]:
    """Read the local accounts, since getpwent(3) may ask a directory server for all of its own."""
    with contextlib.suppress(OSError):
        rows = (row.split(":") for row in os.fsdecode(Path("/etc/passwd").read_bytes()).split("\n"))
        return [row[5] for row in rows if row[5:] and row[2].isdecimal() and int(row[2]) in _PEOPLE]
    return []
