"""Makes the errors of system calls name their operation and file, as Go's do.

Python never names the operation. It names no file for a write, a descriptor or `os.mknod`.
"""

import contextlib
import os
import re
from collections.abc import Iterator
from pathlib import Path


@contextlib.contextmanager
def naming(operation: str, path: str | Path) -> Iterator[None]:
    """Add an operation and a file to an OSError of the block that has no full path of its own.

    Its class, `errno` and `strerror` stay as they are. The innermost block wins.
    """
    try:
        yield
    except OSError as error:
        is_named = hasattr(error, "operation") or os.path.isabs(str(error.filename))
        # A block that writes a file may read from the network.
        if is_plain(error) and not (is_named or isinstance(error, ConnectionError | TimeoutError)):
            error.filename = str(path)
            vars(error)["operation"] = operation
        raise


def describe(error: BaseException) -> str:
    """Return the text of any error for people, such as `mkdir /a: Permission denied`.

    If the file of a system call is unknown, the text has the statement that made the call.
    """
    import linecache
    import traceback  # It would be a fiftieth of each command's CPU time.

    frames = traceback.extract_tb(error.__traceback__, -1)
    if not (isinstance(error, OSError) and is_plain(error) and frames):
        return str(error)
    frame = frames[0]
    if error.filename is None:
        place = f"{Path(frame.filename).name}:{frame.lineno}"
        return f"`{frame.line or frame.name}` ({place}): {error.strerror}"
    source = linecache.getline(frame.filename, frame.lineno or 0)[frame.colno :]
    call = re.match(r"(?:\w+\.)*(\w+)\(", source)
    operation = getattr(error, "operation", call[1] if call else frame.name)
    second = f" to {error.filename2}" if error.filename2 else ""
    return f"{operation} {error.filename}{second}: {error.strerror}"


def is_plain(error: OSError) -> bool:
    """Return whether an error has only the system's words for its number."""
    return isinstance(error.errno, int) and error.strerror == os.strerror(error.errno)
