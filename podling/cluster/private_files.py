"""Files that only their owner may read, and that several processes may write at once.

`write_private` replaces a file in one step, so readers need no lock. A writer of what depends on
what was there before reads and writes it within `locked`.
"""

import contextlib
import fcntl
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO

from podling.cluster.waiting import Deadline

UNFINISHED = ".new"
"""Suffix of what is written beside a file, and left there only if the writer was killed."""
LOCK_SECONDS = 60.0
"""Writing takes milliseconds; the machine may be busy."""


def write_private(path: Path, text: str | bytes, *, durable: bool = False) -> None:
    """Write a whole file in one step, mode 0600; `durable`: it is on disk when this returns."""
    with replacing(path, durable=durable) as file:
        file.write(text.encode() if isinstance(text, str) else text)


@contextlib.contextmanager
def replacing(path: Path, *, durable: bool = False) -> Iterator[BinaryIO]:
    """As `write_private`, for content that is written in pieces."""
    descriptor, beside = tempfile.mkstemp(UNFINISHED, f".{path.name}.", path.parent)
    try:
        with open(descriptor, "wb") as file:
            yield file
            if durable:
                file.flush()
                os.fsync(descriptor)
        os.replace(beside, path)
    except BaseException:
        Path(beside).unlink(missing_ok=True)
        raise
    if durable:
        _sync_folder(path.parent)


@contextlib.contextmanager
def locked(
    path: Path, deadline: Deadline | None = None, holder: str = "another podling"
) -> Iterator[None]:
    """Be the only one who holds the lock file `path`, which is made if it is not there.

    Raises WaitTimeout, naming `holder`, if another has it until the deadline.
    """
    deadline = deadline or Deadline(LOCK_SECONDS)
    with deadline.wait_for(lambda: try_lock(path), lambda: f"{holder}, which holds {path}"):
        yield


def try_lock(path: Path) -> BinaryIO | None:
    """The open file that holds the lock until it is closed; None if another has it."""
    file = open(os.open(path, os.O_RDWR | os.O_CREAT, 0o600), "r+b", buffering=0)  # noqa: SIM115
    with contextlib.suppress(BlockingIOError, FileNotFoundError):
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        # Its last holder may have removed the file: then this lock keeps no other out.
        if os.path.samestat(os.fstat(file.fileno()), path.stat()):
            return file
    file.close()
    return None


def _sync_folder(folder: Path) -> None:
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
