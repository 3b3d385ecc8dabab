"""Makes an installed `node_modules` independent of where and when it was installed."""

import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

from podling.aiokit.files.file_trees import remove_tree

_STATE: Final = (
    ".package-lock.json", ".yarn-integrity", ".modules.yaml", ".pnpm-workspace-state*.json",
    ".pnpm/lock.yaml",
)  # fmt: skip
"""The tools' records, which have times, local paths and the addresses of registries."""
_OF_NODE_GYP: Final = "config.gypi", "**/*Makefile", "**/*.mk", "*/.deps", "**/*.o", "node_gyp_bins"
"""What compiling leaves in `build`. The first has a copy of the user's settings."""


def remove_records(modules: Path) -> None:
    for each in [it for pattern in _STATE for it in modules.glob(pattern)]:
        each.unlink()


def remove_leftovers(package: Path) -> None:
    """Remove the intermediate files of an addon that has been compiled."""
    if (package / "build/config.gypi").exists():
        for each in [it for pattern in _OF_NODE_GYP for it in package.glob(f"build/{pattern}")]:
            if each.is_dir():
                remove_tree(each)
            else:
                each.unlink(missing_ok=True)


def make_programs_relative(modules: Path, root: Path) -> None:
    """Replace the path of `root` in the scripts that pnpm writes into each `.bin`."""
    for folder, _, files in modules.walk():
        for each in (folder / it for it in files if folder.name == ".bin"):
            if not each.is_symlink() and os.fsencode(root) in (text := each.read_bytes()):
                relative = f'$(cd "$basedir/{os.path.relpath(root, folder)}" && pwd)'
                each.write_bytes(text.replace(os.fsencode(root), os.fsencode(relative)))


def redirect_links(top: Path, redirect: Callable[[Path], Path | None]) -> None:
    """Give each link below `top` the target that `redirect` returns for its absolute target.

    None removes the link. A link whose target stays the same is not touched.
    """
    for link in [*_links(top)]:
        old = Path(os.path.normpath(link.parent / link.readlink()))
        if (new := redirect(old)) != old:
            link.unlink()
            if new:
                link.symlink_to(os.path.relpath(new, link.parent) if top in new.parents else new)


def copy_tree(source: Path, target: Path) -> None:
    """Copy a directory to a new place, sharing its blocks if the file system can."""
    target.parent.mkdir(parents=True, exist_ok=True)
    sharing = "-c" if sys.platform == "darwin" else "--reflink=auto"
    command = ["cp", "-a", sharing, f"{source}/.", str(target)]
    if subprocess.run(command, capture_output=True, check=False).returncode:
        remove_tree(target)
        shutil.copytree(source, target, symlinks=True)


def _links(top: Path) -> Iterator[Path]:
    waiting = [str(top)]
    while waiting:
        with os.scandir(waiting.pop()) as listing:
            for each in listing:
                if each.is_symlink():
                    yield Path(each)
                elif each.is_dir():
                    waiting.append(each.path)
