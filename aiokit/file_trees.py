"""Removal of directories that untrusted programs have filled."""

import contextlib
import shutil
import subprocess
from pathlib import Path


def remove_tree(path: Path) -> None:
    """Remove a directory of any depth, also read-only parts; what cannot be removed stays.

    Follows no symbolic link, but enters mounts: unmount them first. Blocks.
    """
    with contextlib.suppress(RecursionError):
        shutil.rmtree(path, ignore_errors=True)
    # Unlike `shutil` and `os.walk`, these are not limited by Python's stack.
    for command in (["rm", "-rf"], ["chmod", "-R", "u+rwX"], ["rm", "-rf"]):
        with contextlib.suppress(OSError):
            if path.is_dir() and not path.is_symlink():
                subprocess.run([*command, "--", path], stderr=subprocess.DEVNULL, check=False)
