"""Finds raw descriptors that were left open, for which Python gives no warning."""

import contextlib
import os
from pathlib import Path


def open_files(folder: Path) -> list[str]:
    """The names of what this process has open in `folder`, including the folder itself."""
    held = []
    for number in os.listdir("/dev/fd"):
        with contextlib.suppress(OSError):  # The listing's own descriptor is closed by now.
            held.append(os.fstat(int(number)))
    paths = [folder, *folder.rglob("*")]
    return sorted(
        path.name for path in paths if any(os.path.samestat(path.stat(), each) for each in held)
    )
