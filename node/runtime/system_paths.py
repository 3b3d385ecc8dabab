"""Lists the node's paths that belong to its system, which packed code and stand-ins see.

The list names what programs need rather than what is secret, so that data in a place which nobody
has thought of stays hidden.
"""

import contextlib
import os
import stat
from collections.abc import Iterator
from typing import Final

from podling.node import rootless

PROGRAMS: Final = (
    "/bin", "/etc", "/gnu/store", "/lib", "/lib32", "/lib64", "/libx32", "/nix/store",
    "/nix/var/nix/profiles", "/sbin", "/snap", "/usr", "/usr/local",
)  # fmt: skip
"""The directories of programs, libraries and settings. /usr/local may be a link out of /usr."""
_OF_PACKAGES: Final = (
    "cache/fontconfig", "lib/GeoIP", "lib/alternatives", "lib/apt/lists", "lib/aspell",
    "lib/ca-certificates", "lib/ca-certificates-java", "lib/clamav", "lib/dbus/machine-id",
    "lib/dictionaries-common", "lib/dpkg", "lib/gems", "lib/ghostscript", "lib/ieee-data",
    "lib/ispell", "lib/libreoffice", "lib/locales", "lib/mecab", "lib/php/modules", "lib/python",
    "lib/rpm", "lib/sgml-base", "lib/snapd/snap", "lib/sss/mc", "lib/tex-common", "lib/texmf",
    "lib/xml-core",
)  # fmt: skip
"""What installed packages generate in /var. The rest of it is the data of the machine's servers."""


def find() -> Iterator[str]:
    """Yield the system's paths. They may be missing, or have links in them."""
    yield from PROGRAMS
    yield from (f"/var/{name}" for name in _OF_PACKAGES)
    with contextlib.suppress(OSError):
        yield from filter(_is_installed_for_all, [f"/opt/{name}" for name in os.listdir("/opt")])


def _is_installed_for_all(path: str) -> bool:
    """Whether an entry of /opt is software, such as a database driver, and not the user's data."""
    try:
        found = os.stat(path)
    except OSError:
        return False
    is_of_user = found.st_uid == os.geteuid() and not rootless.is_real_root()
    return stat.S_ISDIR(found.st_mode) and bool(found.st_mode & stat.S_IXOTH) and not is_of_user
