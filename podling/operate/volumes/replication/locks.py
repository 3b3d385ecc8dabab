"""The file locks that allow one operation at a time on a volume's directory, and one on its copy.

They work among threads and processes, and are released when their process ends. To avoid deadlocks,
whoever needs both takes the copy's lock first.
"""

import contextlib
import fcntl
from collections.abc import Iterable, Iterator
from typing import Literal

from podling.cluster.layout import Layout


@contextlib.contextmanager
def acquired(
    layout: Layout, side: Literal["directories", "copies"], names: Iterable[str]
) -> Iterator[None]:
    """Hold the locks of these volumes' directories or copies. The names must be safe file names."""
    folder = layout.root / "run" / f"volume-{side}"
    folder.mkdir(0o700, exist_ok=True)
    with contextlib.ExitStack() as stack:
        for name in sorted(names):
            fcntl.flock(stack.enter_context((folder / name).open("a")), fcntl.LOCK_EX)
        yield
