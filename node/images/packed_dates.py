"""Dates the files of packed projects, so that those of the code that runs are the newest.

In a layer's blobs all files have one fixed time, so that equal files give an equal name. But
browsers and tools such as Django's `collectstatic` take an edit from a later time. So a layer is
dated when it is unpacked, and again when a container starts on it although another layer of its
project is as new, as after a rollback. An unchanged environment keeps its date, and so does a file
that the newest of those layers shares, since its pods may reload when a date changes. All functions
block, and may raise OSError.
"""

import contextlib
import os
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Final

from podling.aiokit.files import file_trees
from podling.node.images import packed_names
from podling.node.images.stored_image import Image

_TOP: Final = "app"
"""The directory whose time is the layer's date. It is set last."""


def set_date(layer: Path, rivals: Iterable[Path] = ()) -> None:
    """The date is the next whole second, since a copy made in this one must count as older."""
    os.utime(layer)  # This reads the clock that dates such copies: the file system's.
    last = max(rivals, key=_date, default=None)
    date, top = max(int(layer.stat().st_mtime), _date(last) if last else 0) + 1, layer / _TOP
    if top.is_dir() and not top.is_symlink():
        shared = set(_inodes(last)) if last else set()
        for parent, name, _ in file_trees.walk(top):
            if not shared or os.lstat(name, dir_fd=parent).st_ino not in shared:
                os.utime(name, (date, date), dir_fd=parent, follow_symlinks=False)
        os.utime(top, (date, date))


def renew(image: Image, stored: Sequence[Image]) -> None:
    """Make the layers of an image newer than their counterparts in its project's other images."""
    if not image.config.is_project:
        return
    own = _projects(image)
    others = [each.layers for each in stored if each.config.is_project and own & _projects(each)]
    for number, layer in enumerate(image.layers):
        rivals = {layers[number] for layers in others if len(layers) > number} - {layer}
        if rivals and _date(layer) <= max(map(_date, rivals)):
            set_date(layer, rivals)


def _projects(image: Image) -> set[str]:
    return {name.partition("@")[0] for name in image.names if packed_names.is_packed(name)}


def _date(layer: Path) -> int:
    top = layer / _TOP
    return int(top.lstat().st_mtime) if os.path.lexists(top) else 0


def _inodes(layer: Path) -> Iterator[int]:
    with contextlib.suppress(OSError):  # It may be being collected.
        for parent, name, _ in file_trees.walk(layer):
            yield os.lstat(name, dir_fd=parent).st_ino
