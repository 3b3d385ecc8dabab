"""Replaces an image volume of a packed project by a copy, where an overlay does not serve.

Without a mount namespace, only a directory of the node can be put in its place. And an overlay is
read-only, so nothing can be mounted in it at a path that the project lacks.
"""

import os
import stat
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

from podling.node.images import packed_names
from podling.node.images.overlay import Overlay, resolve
from podling.node.runtime.cri import code_places, volume_filling
from podling.node.runtime.cri.cri_errors import CriError
from podling.node.runtime.cri.records import ContainerRecord, SandboxRecord
from podling.node.runtime.cri.tree_copies import Source, TreeCopy, opened


def provide(record: ContainerRecord, sandbox: SandboxRecord, folder: Path) -> None:
    """Make the copies in `folder`, and change the mounts. Blocks. Raises CriError, OSError."""
    config = record.config
    seeds = volume_filling.sources(config).values()
    for number, mount in enumerate(list(config.mounts)):
        if not packed_names.is_packed(mount.image.user_specified_image):
            continue
        image = Overlay([*map(Path, record.image_volumes[mount.container_path])])
        parts = resolve(mount.image_sub_path, image.link_at)
        place = code_places.target(mount)
        points = code_places.mount_points(config.mounts, record.image_volumes, place)
        if sandbox.isolated and all(image.visible((*parts, *each.parts)) for each in points):
            continue
        if not sandbox.isolated and str(place) in seeds:
            config.mounts.remove(mount)  # Only the node reads it.
            continue
        if (path := image.visible(parts)) is None:
            raise CriError("invalid_argument", f'the image has no subPath "{mount.image_sub_path}"')
        copy = folder / f"packed-{number}"
        folder.mkdir(parents=True, exist_ok=True)
        with (
            opened(str(folder.resolve()), os.O_DIRECTORY) as directory,
            closing(TreeCopy(_unchanged)) as tree,
        ):
            tree.entry(Source(path, image, parts), copy.name, directory)
        code_places.make_mount_points(copy, points)
        if not sandbox.isolated:
            forbid_writing(copy)
        mount.host_path, mount.image_sub_path = str(copy), ""
        mount.image.image = ""
        record.image_volumes = {
            key: layers
            for key, layers in record.image_volumes.items()
            if key != mount.container_path
        }


def forbid_writing(copy: Path) -> None:
    """Take the permission to write from a copy, but not from files that it shares with the
    store.
    """
    for path in entries(copy):
        status = path.lstat()
        if stat.S_ISDIR(status.st_mode) or (stat.S_ISREG(status.st_mode) and status.st_nlink == 1):
            path.chmod(status.st_mode & 0o555)


def entries(copy: Path) -> Iterator[Path]:
    """Yield a copy and all that is in it, without following links."""
    yield copy
    for top, directories, files in () if copy.is_symlink() else os.walk(copy):
        yield from (Path(top, name) for name in (*directories, *files))


def _unchanged(status: os.stat_result) -> tuple[int, int, int]:
    return -1, -1, status.st_mode & 0o777
