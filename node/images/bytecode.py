"""Compiles the Python modules of packed code while it is unpacked, so that no pod has to.

Each machine compiles for itself, because bytecode differs between builds of Python, and an image's
name must not. Every compiled module holds the hash of its source, which Python checks on import. So
it hides no edit, whatever the dates are, and also if a pod edits the source.

Nothing of the image runs. It names a version, and the program is Podling's own Python, or one that
the machine's owner has installed. Bytecode only saves time, so a failure leaves some out.
"""

import contextlib
import glob
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from podling.aiokit.files import room
from podling.node.images.packed_format import ANY_PYTHON

FOLDER: Final = b"__pycache__"
SECONDS_MAX: Final = 120
MEMORY_MAX: Final = 1 << 30
PROCESSES_MAX: Final = 4
MODULES_PER_PROCESS: Final = 200
_NAME: Final = re.compile(r"(python|pypy)(\d)\.(\d{1,3})t?")
_OF_UV: Final = "~/.local/share/uv/python/*/bin"
_COMPILER: Final = """
import os, py_compile, resource, sys
memory, free_bytes, free_inodes = map(int, sys.argv[1:])
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
if resource.getrlimit(resource.RLIMIT_AS)[0] == resource.RLIM_INFINITY:
    resource.setrlimit(resource.RLIMIT_AS, (memory, memory))
for path in map(os.fsdecode, sys.stdin.buffer.read().split(b"\\0")):
    disk = os.statvfs(path)
    if disk.f_bavail * disk.f_frsize < free_bytes or disk.f_files and disk.f_favail < free_inodes:
        break
    try:
        checked = py_compile.PycInvalidationMode.CHECKED_HASH
        py_compile.compile(path, None, os.path.basename(path), True, 0, checked)
    except Exception:
        pass
"""


class Modules:
    """The modules of one new layer. Paths are absolute."""

    def __init__(self, python: str) -> None:
        """`python` is untrusted. With "", nothing is compiled."""
        self._python = _own_python() if python == ANY_PYTHON else python
        self._suffix = b""
        if found := _NAME.fullmatch(self._python):
            kind = "cpython-" if found[1] == "python" else "pypy"
            self._suffix = f".{kind}{found[2]}{found[3]}.pyc".encode()
        self._waiting: list[bytes] = []
        self._folders: set[bytes] = set()

    def add(self, file: bytes) -> None:
        if self._suffix and file.endswith(b".py"):
            self._waiting.append(file)

    def share(self, old: bytes, new: bytes) -> None:
        """Give a file the bytecode of an equal one in another layer, or else compile it."""
        if not (self._suffix and new.endswith(b".py")):
            return
        folder, _, name = new.rpartition(b"/")
        inner = b"/%b/%b%b" % (FOLDER, name[:-3], self._suffix)
        source = old.rpartition(b"/")[0] + inner
        try:
            if folder not in self._folders:
                os.lstat(source)
                os.mkdir(made := b"%b/%b" % (folder, FOLDER))
                os.chmod(made, 0o755)
                self._folders.add(folder)
            os.link(source, folder + inner)
        except OSError:  # Its Python may have been installed since.
            self.add(new)

    def compile(self) -> None:
        if self._waiting and (program := _program(self._python)):
            wanted = len(self._waiting) // MODULES_PER_PROCESS + 1
            count = min(wanted, PROCESSES_MAX, os.process_cpu_count() or 1)
            with ThreadPoolExecutor(count) as pool:
                shares = [self._waiting[number::count] for number in range(count)]
                [*pool.map(_compile, [program] * count, shares)]


def _own_python() -> str:
    return f"python{sys.version_info.major}.{sys.version_info.minor}"


def _program(python: str) -> str | None:
    if python.removesuffix("t") == _own_python():
        return sys.executable
    folders = (*os.get_exec_path(), *sorted(glob.glob(os.path.expanduser(_OF_UV))))
    return shutil.which(python, path=os.pathsep.join(filter(os.path.isabs, folders)))


def _compile(program: str, files: Sequence[bytes]) -> None:
    # Twice the reserve, so that bytecode never takes the room that the next edit needs.
    limits = MEMORY_MAX, 2 * room.FREE_BYTES, 2 * room.FREE_INODES
    with contextlib.suppress(OSError, subprocess.TimeoutExpired):
        subprocess.run(
            [program, "-ISB", "-Wignore", "-c", _COMPILER, *map(str, limits)],
            input=b"\0".join(files),
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            cwd="/",
            umask=0o022,
            timeout=SECONDS_MAX,
            check=False,
        )
