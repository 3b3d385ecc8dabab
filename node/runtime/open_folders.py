"""The working directory of containers that have another user, but no mount namespace.

The cluster's directory is closed to that user, and many programs use the absolute path of their
working directory. So it lies in /tmp, below a directory that cannot be listed, and the sandbox's
own directory has a link to it.
"""

import contextlib
import os
import tempfile
from pathlib import Path

from podling.aiokit.file_trees import remove_tree

LINK = "open"
_PREFIX = "podling-pod-"


def provide(sandbox: Path) -> None:
    """Make the link lead to such a directory, also after /tmp was emptied. Raises OSError."""
    if _holder(sandbox) is None or not (sandbox / LINK).exists():
        holder = Path(tempfile.mkdtemp(prefix=_PREFIX, dir="/tmp"))
        (sandbox / LINK).unlink(missing_ok=True)
        (sandbox / LINK).symlink_to(holder / sandbox.name)
        (holder / sandbox.name).mkdir()
        (holder / sandbox.name).chmod(0o1777)
        holder.chmod(0o711)


def remove(sandbox: Path) -> None:
    if (holder := _holder(sandbox)) is not None:
        remove_tree(holder)


def _holder(sandbox: Path) -> Path | None:
    """Return what `provide` has made. Once that is gone, anybody can take its name."""
    with contextlib.suppress(OSError):
        holder = (sandbox / LINK).readlink().parent
        if holder.name.startswith(_PREFIX) and holder.lstat().st_uid == os.geteuid():
            return holder
    return None
