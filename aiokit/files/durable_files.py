"""Writes files so that they survive a power cut. Every function blocks, and raises OSError.

Without a sync, a file system may keep the name of a new file and lose its content, even if the file
was renamed into place.
"""

import contextlib
import ctypes
import errno
import os
import stat
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO

from podling.aiokit.files.file_trees import is_mount_point
from podling.aiokit.system import os_errors, portable

UNFINISHED = ".new"
"""The suffix of the temporary file beside the target, which remains only after a kill."""


def write(path: Path, content: bytes, mode: int = 0o600) -> None:
    """Replace a file atomically. It is on disk on return."""
    with replacing(path, durable=True) as file:
        os.fchmod(file.fileno(), mode)
        file.write(content)


@contextlib.contextmanager
def replacing(path: Path, *, durable: bool = False) -> Iterator[BinaryIO]:
    """Yield a new file of mode 0600, which replaces `path` if the block ends without an error.

    With `durable`, it is then on disk.
    """
    try:
        descriptor, beside = tempfile.mkstemp(UNFINISHED, f".{path.name}.", path.parent)
    except OSError as error:
        error.filename = str(path)  # The reader of the error does not know the temporary name.
        raise
    try:
        with os_errors.naming("write", path), open(descriptor, "w+b") as file:
            yield file
            if durable:
                file.flush()
                portable.sync(descriptor)
        os.replace(beside, path)
    except BaseException:
        Path(beside).unlink(missing_ok=True)
        raise
    if durable:
        sync_folder(path.parent)


def make_folder(folder: Path, mode: int = 0o777) -> None:
    """Create a directory and its parents, unless they exist. They are on disk on return."""
    missing = [each for each in (folder, *folder.parents) if not each.exists()]
    folder.mkdir(mode=mode, parents=True, exist_ok=True)
    for each in missing:
        sync_folder(each.parent)


def move(source: Path, target: Path) -> None:
    """Rename a file or directory durably, even a directory that its owner has made read-only."""
    if is_mount_point(source):
        raise OSError(errno.EBUSY, f"{source} is a mount point, so unmount it first")
    mode = source.lstat().st_mode
    is_read_only = stat.S_ISDIR(mode) and not os.access(source, os.W_OK)
    if is_read_only:  # Its entry `..` must be rewritten.
        source.chmod(mode | stat.S_IWUSR)
    source.rename(target)
    if is_read_only:
        target.chmod(mode)
    sync_folder(target.parent)
    sync_folder(source.parent)


def sync_folder(folder: Path) -> None:
    """Write a directory's mode and the names in it to disk."""
    with _opened(folder) as descriptor:
        portable.sync(descriptor)


def sync_file_system(folder: Path) -> None:
    """Write out the file system that holds `folder`, which is faster than syncing many files."""
    library = ctypes.CDLL(None, use_errno=True)
    with _opened(folder) as descriptor:
        if not portable.IS_LINUX:
            os.sync()
            portable.sync(descriptor)
        elif library.syncfs(descriptor):
            number = ctypes.get_errno()
            raise OSError(number, os.strerror(number))


@contextlib.contextmanager
def _opened(folder: Path) -> Iterator[int]:
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        with os_errors.naming("sync", folder):
            yield descriptor
    finally:
        os.close(descriptor)
