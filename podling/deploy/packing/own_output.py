"""Recognizes the files in which the output of `podling image watch` ends up."""

import contextlib
import glob
import os
import re
from pathlib import Path

from podling.deploy.packing.source_files import Stamp

READ_MAX = 1 << 20
_OWN_LINE = re.compile(rb"\S: watching /| changed; (restarting \S|no pod to restart)")


class OwnOutput:
    """Detects log files that receive this command's output, so that they cause no restarts.

    It looks for the command's own lines in what was appended to a file. That also finds the logs
    that `script` or tmux write, which `piped_files` cannot see.
    """

    def __init__(self) -> None:
        self._logs: set[Path] = set()
        """The files that got a line of this command's output, and have only been appended to since.
        """

    def is_in(self, path: Path, before: Stamp | None, after: Stamp | None) -> bool:
        """Return whether a file's change only appends to a log of this command's output."""
        if not after or (before and (before.inode != after.inode or before.size > after.size)):
            self._logs.discard(path)
        elif path not in self._logs:
            with contextlib.suppress(OSError), path.open("rb") as file:
                file.seek(before.size if before else 0)
                if _OWN_LINE.search(file.read(READ_MAX)):
                    self._logs.add(path)
        return path in self._logs


def piped_files() -> set[Path]:
    """Return the files that this process and the rest of its pipeline write. It needs /proc."""
    ends = {_target(f"/proc/self/fd/{number}") for number in (1, 2)}
    pipes = [each for each in ends if each.startswith("pipe:")]
    inputs = {each: _target(each) for each in glob.glob("/proc/[0-9]*/fd/0")} if pipes else {}
    while pipes:
        pipe = pipes.pop()
        readers = [os.path.dirname(each) for each, source in inputs.items() if source == pipe]
        new = {_target(each) for folder in readers for each in _written(folder)} - ends
        pipes += [each for each in new if each.startswith("pipe:")]
        ends |= new
    return {Path(each) for each in ends if each.startswith("/")}


def _written(descriptors: str) -> list[str]:
    with contextlib.suppress(OSError):  # The mode of such a link is that of the descriptor.
        return [each for each in glob.glob(f"{descriptors}/*") if os.lstat(each).st_mode & 0o200]
    return []


def _target(link: str) -> str:
    with contextlib.suppress(OSError):
        return os.readlink(link)
    return ""
