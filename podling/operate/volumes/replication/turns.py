"""Admits one operation at a time to a volume's directory, and one to its copy.

These are locks on files, so they hold among threads and processes, and end with their process.
Whoever needs both takes the copy's first.
"""

import contextlib
import fcntl
from collections.abc import Iterable, Iterator
from typing import Literal

from podling.cluster.layout import Layout


@contextlib.contextmanager
def taken(
    layout: Layout, side: Literal["directories", "copies"], names: Iterable[str]
) -> Iterator[None]:
    """Wait for the turn at the volumes with these names, which must have been checked."""
    folder = layout.root / "run" / f"volume-{side}"
    folder.mkdir(0o700, exist_ok=True)
    with contextlib.ExitStack() as held:
        for name in sorted(names):
            fcntl.flock(held.enter_context((folder / name).open("a")), fcntl.LOCK_EX)
        yield
