"""Finds the Pythons with which a node runs packed environments."""

import glob
import os
import stat
import sys
from pathlib import Path

from podling.node.runtime.packed_label import PYTHON_NAME


def folders(search_path: str) -> list[str]:
    """Return where a node looks, given the PATH of containers that run on its files."""
    return [*filter(os.path.isabs, search_path.split(":")), f"{sys.base_prefix}/bin"]


def installed(search_path: str) -> dict[str, str]:
    """Return the program for each name such as `python3.12`."""
    found: dict[str, str] = {}
    for folder in folders(search_path):
        for name in filter(PYTHON_NAME.fullmatch, glob.glob("py*", root_dir=folder)):
            if is_python(program := Path(os.path.realpath(f"{folder}/{name}")), name):
                found.setdefault(name, str(program))
    return found


def is_python(program: Path, name: str) -> bool:
    """Judge by the installation's files, since the node must not run what an image names."""
    library = f"{glob.escape(str(program.parent.parent))}/lib*/{name}/os.py"
    if program.name != name or not os.access(program, os.X_OK) or not glob.glob(library):
        return False
    # Any user of this machine could put a program at the path that another machine has in /tmp.
    is_public = any(parent.stat().st_mode & stat.S_IWOTH for parent in program.parents)
    return not is_public or program.stat().st_uid in (0, os.geteuid())
