"""Prepares the path of a listener's Unix socket, so that only this process's user can connect."""

import contextlib
import errno
import os
import socket
import stat
from collections.abc import Iterator
from pathlib import Path

OTHERS = 0o077
"""The umask in effect while the socket is bound."""
MODE = 0o600


@contextlib.contextmanager
def private(path: Path) -> Iterator[None]:
    """Within this context, the caller may bind a socket at `path` that only this user can use.

    A socket left by a dead process is removed. Raises OSError if a process listens there, if the
    path is not a socket, or if none can be created there.
    """
    _clear(path)
    _try(path)
    before = os.umask(OTHERS)
    try:
        yield
    finally:
        os.umask(before)
    path.chmod(MODE)


def _clear(path: Path) -> None:
    try:
        mode = path.lstat().st_mode
    except FileNotFoundError:
        return
    if not stat.S_ISSOCK(mode):
        raise OSError(errno.EEXIST, "the path exists and is not a socket")
    if _is_served(path):
        raise OSError(errno.EADDRINUSE, "another process listens there")
    path.unlink()


def _is_served(path: Path) -> bool:
    """Whether a process listens there, even one that is paused or too busy to answer."""
    with socket.socket(socket.AF_UNIX) as caller:
        caller.setblocking(False)
        return caller.connect_ex(str(path)) != errno.ECONNREFUSED


def _try(path: Path) -> None:
    """Try binding the path, because the gRPC library would not report why it cannot."""
    with socket.socket(socket.AF_UNIX) as made:
        made.bind(str(path))
    path.unlink()
