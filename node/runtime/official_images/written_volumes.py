"""Remembers the volumes in which the stand-in of a database keeps its data.

The real image may have another version and user. It could refuse that data, convert it, or start
with an empty database beside it, so a node does not change over to it unasked.

    VOLUMES/.stand-ins-1/IMAGE-HASH    a symlink to one such volume, which counts while it exists

The links are among the volumes, so that they are kept and removed with them.
"""

import contextlib
import hashlib
import os
import re
from pathlib import Path, PurePath
from typing import Final

from podling.aiokit.durable_files import sync_folder
from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.official_images.catalogue import OfficialImage

VERSION: Final = 1
_EPHEMERAL: Final = re.compile(r"/kubelet/pods/[^/]+/volumes/[^/~]+(/|$)")


class WrittenVolumes:
    """The volumes that stand-ins have written to on one machine."""

    def __init__(self, volumes: Path) -> None:
        self._folder = volumes / f".stand-ins-{VERSION}"

    def add(self, image: OfficialImage, config: cri.ContainerConfig) -> None:
        """Remember the data volume of a stand-in's container, if it has one. Raises OSError."""
        if not image.data_directory:
            return
        moved = (os.fsdecode(each.value) for each in config.envs if each.key == image.data_variable)
        data = PurePath(next(moved, image.data_directory))
        for mount in config.mounts:
            is_kept = not mount.readonly and not _EPHEMERAL.search(mount.host_path)
            if is_kept and data.is_relative_to(mount.container_path):
                # A mount point goes with its pod, but the volume stays, so it counts forever.
                self._link(image, "." if "/kubelet/pods/" in mount.host_path else mount.host_path)

    def exist(self, image: OfficialImage) -> bool:
        """Return whether any volume has data of this image's stand-in."""
        links = self._folder.glob(f"{image.name}-*") if image.data_directory else ()
        return any(map(os.path.exists, links))

    def _link(self, image: OfficialImage, volume: str) -> None:
        if PurePath(volume).is_relative_to(self._folder.parent):  # The cluster may be moved.
            volume = os.path.relpath(volume, self._folder)
        digest = hashlib.sha256(os.fsencode(volume)).hexdigest()
        self._folder.mkdir(parents=True, exist_ok=True)
        with contextlib.suppress(FileExistsError):
            (self._folder / f"{image.name}-{digest[:16]}").symlink_to(volume)
            sync_folder(self._folder)
