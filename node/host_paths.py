"""Finds the file of the machine that a node has at another path. Pure."""

import posixpath
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple


class Mount(NamedTuple):
    """What is at `source` appears at `path`."""

    path: Path
    source: Path
    read_only: bool = False

    def translate(self, path: str | Path) -> Path:
        """Return where a path at or below this mount leads."""
        return self.source / normalized(path).relative_to(self.path)


def normalized(path: str | Path) -> Path:
    return Path(posixpath.normpath(f"/{str(path).lstrip('/')}"))


def covering(path: str | Path, mounts: Iterable[Mount]) -> Mount | None:
    """Return the innermost mount at or above a path, if there is one."""
    above = (mount for mount in mounts if normalized(path).is_relative_to(mount.path))
    return max(above, key=lambda mount: len(mount.path.parts), default=None)
