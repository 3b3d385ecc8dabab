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
    layout: Layout,
    side: Literal["directories", "copies"],
    names: Iterable[str],
    *,
    waits: bool = True,
) -> Iterator[None]:
    """Hold the locks of these volumes' directories or copies. The names must be safe file names.

    Without `waits`, this raises BlockingIOError if one is taken.
    """
    folder = layout.root / "run" / f"volume-{side}"
    folder.mkdir(0o700, exist_ok=True)
    mode = fcntl.LOCK_EX | (0 if waits else fcntl.LOCK_NB)
    with contextlib.ExitStack() as stack:
        for name in sorted(names):
            fcntl.flock(stack.enter_context((folder / name).open("a")), mode)
        yield
