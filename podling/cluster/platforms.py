"""What a machine offers to packed code, so that dependencies can be installed for it elsewhere."""

import platform
import sys
from dataclasses import dataclass

from podling.node.images import descriptors


@dataclass(frozen=True, slots=True)
class Platform:
    name: str
    """Such as `linux/amd64`."""
    libc: str
    """Such as `glibc 2.36`, or "" if it is another library."""
    pythons: tuple[str, ...]
    """Such as `python3.14`. The first is for projects that ask for no version."""


def own() -> Platform:
    """Return the platform of this machine's pods. It may block."""
    libc = " ".join(platform.libc_ver()).strip()
    return Platform(descriptors.own_platform(), libc, (f"python3.{sys.version_info.minor}",))
