"""Runs Python from a read-only mount of its executable (CVE-2019-5736).

    python -m podling.node.runtime.shim.read_only_python ARGUMENTS-OF-PYTHON

A container is a fork of the shim, so it could get hold of the shim's /proc/self/exe and modify the
node's file through it. The mount behind that link is fixed at exec and inherited by forks, so any
process that forks a shim starts here. runc's sealed copy in memory would not work, because conda's
and uv's Pythons find their libraries by their own path; the mount keeps that path.
"""

import contextlib
import os
import sys
from collections.abc import Sequence
from typing import NoReturn

from podling.node.runtime.shim import linux

EXECUTABLE = "/proc/self/exe"


def execute(arguments: Sequence[str]) -> None:
    """Replace this process, which has one thread, by Python with these arguments.

    Returns if this user cannot change the executable anyway, or may not mount: then there are no
    containers to break out of.
    """
    with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
        owned = os.stat(EXECUTABLE).st_uid == os.geteuid() or os.access(EXECUTABLE, os.W_OK)
        if not owned or os.statvfs(EXECUTABLE).f_flag & os.ST_RDONLY:
            return
        path = os.readlink(EXECUTABLE)
        namespace, root = _mount(path)
        for fd in (namespace, root):
            stack.callback(os.close, fd)
        os.set_inheritable(namespace, True)  # Without it the mount loses its path.
        os.execv(f"/proc/self/fd/{root}{path}", [sys.executable, *arguments])


def _mount(path: str) -> tuple[int, int]:
    """Descriptors of a mount namespace that holds nothing but `path`, and of its root."""
    (ready, report), (wait, done) = os.pipe(), os.pipe()
    if (pid := linux.fork()) == 0:
        os.close(done)
        _build(path, report, wait)
    try:
        os.close(report)
        if not os.read(ready, 1):
            raise PermissionError("cannot make a mount namespace")
        return os.open(f"/proc/{pid}/ns/mnt", os.O_RDONLY), os.open(f"/proc/{pid}/root", os.O_PATH)
    finally:
        for fd in (ready, wait, done):
            os.close(fd)
        os.waitpid(pid, 0)


def _build(path: str, report: int, wait: int) -> NoReturn:
    try:
        try:
            linux.unshare(linux.CLONE_NEWNS)
        except PermissionError:
            linux.unshare_user(os.getuid(), os.getgid())
            linux.unshare(linux.CLONE_NEWNS)
        linux.mount("none", "/", flags=linux.MS_REC | linux.MS_PRIVATE)
        linux.mount("tmpfs", "/proc", "tmpfs")
        os.makedirs(os.path.dirname(f"/proc{path}"))
        os.mknod(f"/proc{path}")
        linux.bind(path, f"/proc{path}", read_only=True)
        linux.pivot_root("/proc")  # A copy of the node's mounts would keep its disks busy.
        os.write(report, b"1")
        os.read(wait, 1)
    finally:
        os._exit(0)


if __name__ == "__main__":
    execute(sys.argv[1:])
    os.execv(sys.executable, [sys.executable, *sys.argv[1:]])
