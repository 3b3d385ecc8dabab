"""Remembers where the user's backups, restic repositories and passphrase files are.

They hold or unlock a cluster's keys, so no container on the node's files may see them. Each place
is a symbolic link in the user's home, which outlasts its cluster and serves the user's other ones.
Reading the links does not touch the places themselves, which may be on a share that hangs.
"""

import contextlib
import hashlib
import os
import re
from pathlib import Path
from typing import Final

from podling.node.runtime.shim.isolation import homes

LINKS: Final = ".local/state/podling/backups-1"
"""The directory in a home with a symbolic link to each place. The number is its format."""
_BACKUP: Final = re.compile(r".+-\d{8}T\d{6}Z\.tar\.gz(\.enc)?")
"""Matches the names that Podling chooses for backups."""


def remember(*places: str | Path) -> None:
    """Hide these files or directories from the containers that start from now on.

    What is not a file or a directory of this machine is ignored, such as a repository's URL. So is
    a failure, because a backup must not depend on a writable home.
    """
    for place in filter(None, places):
        if os.path.isfile(place) or os.path.isdir(place):
            with contextlib.suppress(OSError):
                _link(os.path.realpath(place))


def remember_folder(folder: str | Path) -> None:
    """Hide the backups in a directory to which more will be added.

    If it holds nothing else, it is hidden as a whole, so that the containers which start from now
    on do not see the later backups either.
    """
    real = os.path.realpath(folder)
    with contextlib.suppress(OSError):
        names = set(os.listdir(real)) - {"lost+found"}
        remember(*(f"{real}/{name}" for name in names if _BACKUP.fullmatch(name)))
        # A backup that is being written has a hidden file whose name begins with its own.
        if all(map(_BACKUP.match, names)) and homes.is_for_one_purpose(real):
            _link(real)
        else:
            _link_path(real).unlink(missing_ok=True)
        for place in known():
            if os.path.dirname(place) == real and os.path.basename(place) not in names:
                _link_path(place).unlink(missing_ok=True)


def known() -> list[str]:
    """Return the places, whether or not they still exist."""
    found = set()
    for home in homes.own():
        with contextlib.suppress(OSError):
            for link in (home / LINKS).iterdir():
                with contextlib.suppress(OSError):  # A backup may just have removed it.
                    found.add(os.readlink(link))
    return sorted(found)


def _link(place: str) -> None:
    link = _link_path(place)
    link.parent.mkdir(0o700, parents=True, exist_ok=True)
    with contextlib.suppress(FileExistsError):
        link.symlink_to(place)


def _link_path(place: str) -> Path:
    return homes.for_state() / LINKS / hashlib.sha256(os.fsencode(place)).hexdigest()[:16]
