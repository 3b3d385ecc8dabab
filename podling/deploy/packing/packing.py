"""Packs a project's current files into an image that is named by its digest.

The module of the image store is imported only when something is packed, so that `would_pack` starts
quickly.
"""

import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from podling.aiokit.system import os_errors
from podling.aiokit.text.terminal_text import one_line
from podling.cluster import platforms
from podling.cluster.layout import Layout
from podling.cluster.platforms import Platform
from podling.deploy.packing import foreign_environments
from podling.deploy.packing.built_files import BuiltFiles
from podling.deploy.packing.packed_files import Entry, PackedFiles
from podling.launcher.mapping import project_venv
from podling.node.images.mapped_images import MappedImage

_NAME: Final = re.compile(r"[a-z0-9]+(([._/]|-+)[a-z0-9]+)*")
MAX_NAME: Final = 200


@dataclass(frozen=True, slots=True)
class Packed:
    name: str
    """The image's full name with its digest, as it is used in a container's `image`."""
    notes: tuple[str, ...]
    """Notes for the user about files that were left out, or that may keep the image from running.
    """


@dataclass(frozen=True, slots=True)
class Destination:
    """The image store that a deploy packs its code into, and the platform to pack for."""

    store: Path
    platform: Platform
    """The platform of the cluster that will run the image."""
    layout: Layout | None = None
    """The local cluster that owns the store, or None if the store is only a cache for uploads."""


class Selection(NamedTuple):
    """What decides which files of a directory are packed. The fields are arguments of `pack`."""

    include: Sequence[Path] = ()
    secrets: Sequence[str] = ()
    ignore_file: str = ""
    top: str = ""


def pack(
    layout: Layout,
    name: str,
    image: MappedImage,
    include: Sequence[Path] = (),
    secrets: Sequence[str] = (),
    ignore_file: str = "",
    top: str = "",
) -> Packed:
    """Pack the project folder of a `podling image map` entry into an image. The cluster need not be
    running.

    `include` has files and directories that are packed although they are ignored, and
    `ignore_file` is a `.dockerignore`, which need not exist. Both are absolute or relative to the
    project. `secrets` are never packed. Outside a repository, the `.gitignore` files from the
    directory `top` down apply. Raises LauncherError and ValueError.
    """
    from podling.deploy.packing import packed_images

    _check_name(name)
    files = _files(layout, image, Selection(include, secrets, ignore_file, top))
    platform = platforms.own()
    foreign_environments.refuse(image.project, image.venv, platform)
    files.choose_modules({}, partial(foreign_environments.of_modules, platform=platform))
    return Packed(*packed_images.of_project(layout, name, image, files))


def stage(
    to: Destination,
    name: str,
    image: MappedImage,
    selection: Selection | None = None,
    modules: Mapping[str, str] | None = None,
    built: BuiltFiles | None = None,
) -> Packed:
    """Pack a project like `pack`, but only write the image's blobs, without registering its name or
    unpacking it.

    The caller must keep the store from being garbage-collected meanwhile. `modules` maps each
    `node_modules` that was installed outside the project to its path in the project, and `built`
    has what a build has changed.
    """
    from podling.deploy.packing import packed_images

    _check_name(name)
    files = _files(to.layout, image, selection or Selection())
    why_incompatible = partial(foreign_environments.of_modules, platform=to.platform)
    files.choose_modules(modules or {}, why_incompatible)
    return Packed(*packed_images.staged_project(to.store, to.platform, name, image, files, built))


def listed(to: Destination, directory: str, selection: Selection) -> list[Entry]:
    """Return the files and links of a directory that `stage` would pack, without its environments.

    Raises ValueError and OSError.
    """
    files = _files(to.layout, MappedImage(project=directory), selection)
    return [each for each in files.of_project() if each.status or each.link]


def stage_whole(to: Destination, name: str, directory: str) -> Packed:
    """Write the blobs of an image with all files of a data folder, keeping their
    modes and times.
    """
    from podling.deploy.packing import packed_images

    _check_name(name)
    folder = Path(os.path.realpath(directory))
    own = (to.layout.root if to.layout else to.store).resolve()
    if not os.path.isdir(folder):
        raise ValueError(f"{one_line(directory)} is not a directory")
    if own.is_relative_to(folder) or folder.is_relative_to(own):
        raise ValueError(
            f"{one_line(directory)} cannot be copied into a volume, because it overlaps the "
            "directory with the files of the cluster"
        )
    return Packed(*packed_images.staged_data(to.store, to.platform, name, str(folder)))


def _files(layout: Layout | None, image: MappedImage, selection: Selection) -> PackedFiles:
    from podling.launcher.mapping import mapping_checks

    include, secrets, ignore_file, top = selection
    if not image.project:
        raise ValueError("only a project can be packed; name it with --project")
    if image.venv and Path(image.project).is_relative_to(image.venv):
        raise ValueError(
            "the project cannot be packed, because it lies inside its own virtual environment"
        )
    if layout:
        mapping_checks.check_directories(image, layout)
    included = [_included(image.project, path) for path in include]
    cluster = layout.root if layout else None
    return PackedFiles(image.project, image.venv, cluster, included, secrets, ignore_file, top)


def would_pack(
    project: Path,
    parts: Sequence[str],
    ignore_file: str = "",
    top: str = "",
    include: Sequence[Path] = (),
) -> set[str]:
    """Return those of the relative paths in `parts` that `pack` would put into the image.

    A directory counts if anything in it does. The other arguments are as for `pack`. Raises
    ValueError.
    """
    root = os.path.realpath(project)
    own = project_venv.find(Path(root))
    venv = os.path.realpath(own) if own else ""
    included = [_included(root, path) for path in include]
    files = PackedFiles(root, venv, None, included, (), ignore_file, top)
    paths = {part: _resolved(Path(root, part), venv) for part in parts}
    try:
        found = files.among(set(filter(os.path.exists, paths.values())))
    except OSError as error:
        raise ValueError(os_errors.describe(error)) from None
    return {part for part, path in paths.items() if path in found}


def _resolved(path: Path, venv: str) -> str:
    """Resolve the symbolic links in a path, unless it is a program in `venv`. Those link to a
    Python that the node will provide.
    """
    parent = os.path.realpath(path.parent)
    is_program = venv and parent == f"{venv}/bin"
    return os.path.normpath(f"{parent}/{path.name}") if is_program else os.path.realpath(path)


def _check_name(name: str) -> None:
    if len(name) > MAX_NAME or not _NAME.fullmatch(name):
        raise ValueError(
            f'"{one_line(name)}" cannot name a packed project: use lowercase letters, digits and '
            "hyphens, and no tag"
        )


def _included(project: str, given: Path) -> Path:
    path = Path(os.path.normpath(Path(project, given)))
    path = path.parent.resolve() / path.name
    if not path.is_relative_to(project) or not os.path.lexists(path):
        raise ValueError(f"{one_line(str(given))} cannot be included: it is not in {project}")
    return path
