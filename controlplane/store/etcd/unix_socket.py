"""Listens on a Unix socket to which only this process's user can connect."""

import contextlib
import errno
import socket
import stat
from pathlib import Path

MODE = 0o600


def listen(path: Path) -> socket.socket:
    """Return a listener at `path`. A socket left by a dead process is removed.

    Raises OSError if a process listens there, if the path is not a socket, or if none can be
    created there.
    """
    _clear(path)
    with contextlib.ExitStack() as undo:
        listener = undo.enter_context(socket.socket(socket.AF_UNIX))
        listener.bind(str(path))
        # Nobody can connect before it listens.
        path.chmod(MODE)
        listener.listen(socket.SOMAXCONN)
        undo.pop_all()
    return listener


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
