"""What a machine offers to packed code, so that dependencies can be installed for it elsewhere."""

import functools
import os
import platform
import shutil
import socket
import subprocess
import sys
from dataclasses import dataclass, field
from typing import Final

from podling.node.images import descriptors
from podling.node.runtime import interpreters

ASK_SECONDS: Final = 10.0
_OF_NODE: Final = "-p", "process.versions.node + ' ' + process.versions.modules"


@dataclass(frozen=True, slots=True)
class Platform:
    name: str
    """Such as `linux/amd64`."""
    libc: str
    """Such as `glibc 2.36`, or "" if it is another library."""
    pythons: tuple[str, ...]
    """Such as `python3.14`. The first is for projects that ask for no version."""
    python_versions: dict[str, str] = field(default_factory=dict, hash=False)
    """The whole version of each, such as `3.14.2`, if it is known."""
    node: str = ""
    """The version of Node.js, such as `26.1.0`, or "" if there is none."""
    node_abi: str = ""
    """The version of its interface for compiled addons."""
    host: str = ""
    """The machine's name. A Python outside the PATH serves only a deploy on that machine."""

    @property
    def architecture(self) -> str:
        return self.name.partition("/")[2]

    @property
    def glibc(self) -> tuple[int, ...]:
        """The version of glibc, or nothing if the machine has another C library."""
        library, _, version = self.libc.partition(" ")
        return tuple(map(int, version.split(".")[:2])) if library == "glibc" else ()

    def version_of(self, python: str) -> str:
        return self.python_versions.get(python) or python.removeprefix("python")


def own() -> Platform:
    """Return the platform of this machine's pods. It may block."""
    search_path = f"{os.path.dirname(sys.executable)}:{os.environ.get('PATH', os.defpath)}"
    first = f"python3.{sys.version_info.minor}"
    versions = {first: platform.python_version()}
    for name, program in sorted(interpreters.installed(search_path).items()):
        if name not in versions:
            versions[name] = "".join(_answer(program, "--version")[1:2])
    node, abi, *_ = *_answer(shutil.which("node", path=search_path), *_OF_NODE), "", ""
    libc = " ".join(platform.libc_ver()).strip()
    name, host = descriptors.own_platform(), socket.gethostname()
    return Platform(name, libc, tuple(versions), versions, node, abi, host)


def _answer(program: str | None, *arguments: str) -> list[str]:
    try:
        return _asked(program, arguments, os.stat(program).st_mtime_ns).split() if program else []
    except OSError, subprocess.SubprocessError:
        return []


@functools.lru_cache(maxsize=32)
def _asked(program: str, arguments: tuple[str, ...], _modified: int) -> str:
    """`_modified` makes the cache notice an upgrade."""
    return subprocess.run(
        [program, *arguments],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        timeout=ASK_SECONDS,
        check=True,
    ).stdout.decode(errors="replace")
