"""The writable layers that outlast a container, so that its next start finds what it wrote.

    KEPT/<hash>         a layer, by its use and its path in the container
    KEPT/<hash>.work    the work directory of its overlay

Runs in a forked child. Raises OSError.
"""

import hashlib
import os
import stat
from collections.abc import Iterable

from podling.node.runtime.shim.isolation.mount_plan import is_in


def place(kept: str, use: str, path: str) -> str:
    """Return the directory of a layer, which may not exist yet."""
    return f"{kept}/{hashlib.sha256(os.fsencode(f'{use}:{path}')).hexdigest()[:16]}"


def clear_ways(layer: str, top: str, ways: Iterable[str]) -> None:
    """Remove whatever is not a directory from the ways to these paths, in the layer over `top`.

    The root is built while the node's files are in reach, and the last container may have put a
    symbolic link anywhere. It would lead a mount or a new directory out of the root.
    """
    for way in (each for each in ways if is_in(each, top)):
        path = layer
        for name in filter(None, way.removeprefix(top).split("/")):
            path = f"{path}/{name}"
            try:
                if not stat.S_ISDIR(os.lstat(path).st_mode):
                    os.unlink(path)
                    break
            except FileNotFoundError:
                break
