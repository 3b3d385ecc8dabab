"""Finds the directories that a mapped project needs, and who can read them."""

import os
import stat
from pathlib import Path

from podling.node.images.mapped_images import MappedImage
from podling.node.runtime.shim.isolation.credentials import common


def missing(image: MappedImage) -> list[str]:
    """Return the project and the virtual environment, if they are no longer where they were."""
    # A symlink in their place could lead to something that must stay hidden.
    return [
        path
        for path in (image.project, image.venv)
        if path and not (os.path.isdir(path) and os.path.realpath(path) == path)
    ]


def directories(image: MappedImage) -> list[Path]:
    """Return the project and the virtual environment, as far as the image has them."""
    return [Path(path) for path in (image.project, image.venv) if path]


def base_python(venv: str) -> list[Path]:
    """Return the paths by which a virtual environment reaches the Python that it was made from."""
    links = [path for path in Path(venv, "bin").glob("python*") if venv and path.is_symlink()]
    prefixes = {Path(os.path.realpath(link)).parent.parent for link in links if link.exists()}
    # uv links to an installation by way of a symlink that is named after its minor version.
    aliases = {link.readlink().parent.parent for link in links}
    prefixes |= {path for path in aliases if path.is_absolute() and path.resolve() in prefixes}
    return sorted(path for path in prefixes if any(path.glob("lib*/python*/os.py")))


def credentials() -> set[Path]:
    """Return where credentials are or may come to be, with and without symlinks resolved."""
    places = {path.parent.resolve() / path.name for path in map(Path, common())}
    return places | {Path(os.path.realpath(path)) for path in places}


def holds_credentials(directory: Path) -> bool:
    return any(path.is_relative_to(directory) for path in credentials())


def live_parts(directory: Path) -> list[Path]:
    """Return the parts of a directory that a container may see live.

    Nothing can hide a file that is created or replaced later in a live mount. So a home directory
    stays copy-on-write, like the rest of the node, apart from its ordinary subdirectories.
    """
    if not holds_credentials(directory):
        return [directory]
    return [
        path
        for path in sorted(directory.glob("[!.]*"))
        if not path.is_symlink() and path.is_dir() and not holds_credentials(path)
    ]


def first_closed(path: Path, uid: int, gid: int, start: Path = Path("/")) -> Path | None:
    """Return the outermost part of an existing path, from `start` on, that keeps a user out."""
    for each in (*reversed(path.parents), path):
        status = each.stat()
        shift = 6 if status.st_uid == uid else 3 if status.st_gid == gid else 0
        needed = stat.S_IXOTH if each.is_dir() else stat.S_IROTH
        if uid and each.is_relative_to(start) and not status.st_mode & (needed << shift):
            return each
    return None
