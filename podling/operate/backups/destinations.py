"""Guards the file to which a backup goes. It is replaced only if it is a backup, and no better one.

These functions raise OSError and BackupError.
"""

import contextlib
import fcntl
import os
import re
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import BinaryIO, Final

from podling.aiokit.files import durable_files, output_files
from podling.operate.backups.backup_files import BackupError, is_backup
from podling.operate.backups.contents import Contents

_DATED: Final = r".+-\d{8}T\d{6}Z\.tar\.gz(\.enc)?"
"""The names that `schedule.file_name` gives."""


def save(path: Path, write: Callable[[Path], Contents]) -> tuple[Path, Contents]:
    """Have `write` make a backup, and return where it is: beside an old one if it is incomplete."""
    is_in_the_way = has_content(path) and not output_files.is_standard_output(path)
    if is_in_the_way and not is_backup(path):
        raise BackupError(
            f"{path} exists and is not a backup, so it was left as it is; "
            "choose another name, or delete that file first"
        )
    if not (has_content(path) and output_files.is_replaceable(path)):
        return path, write(path)
    target = path.resolve()
    held = write(draft := target.with_name(f"{target.name}.incomplete"))
    if held.failures():
        return draft, held
    draft.replace(target)
    durable_files.sync_folder(target.parent)
    return path, held


def has_content(path: Path) -> bool:
    return path.is_file() and path.stat().st_size > 0


@contextlib.contextmanager
def writing(path: Path) -> Iterator[BinaryIO]:
    """Like `output_files.writing`, but first remove what killed backups have left there.

    An unfinished file is locked before anything is written to it, and until its process ends.
    """
    if output_files.is_replaceable(path):
        _remove_unfinished(path.resolve())
    with output_files.writing(path) as file:
        with contextlib.suppress(OSError):  # Where there are no locks, nothing is removed.
            fcntl.flock(file, fcntl.LOCK_EX)
        yield file


def _remove_unfinished(path: Path) -> None:
    name, end = re.escape(path.name.removesuffix(".incomplete")), durable_files.UNFINISHED
    for each in path.parent.glob(f".*{end}"):
        if re.fullmatch(
            rf"\.({name}|{_DATED})(\.incomplete)?\.\w{{8}}", each.name.removesuffix(end)
        ):
            flags = os.O_WRONLY | os.O_NOFOLLOW | os.O_NONBLOCK
            with contextlib.suppress(OSError), open(os.open(each, flags), "wb") as file:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                status = os.fstat(file.fileno())
                if status.st_size and status.st_uid == os.geteuid():
                    each.unlink()
