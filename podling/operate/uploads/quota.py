"""Limits the disk space that one project's code takes in a machine's image store. All calls block.

Every machine gets a copy of all code, so the machine that receives an upload can decide for all. An
upload counts by its compressed size until it is unpacked, so one upload can exceed the quota.
"""

import contextlib
import functools
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Final

from podling.kube.objects import meta, quantity
from podling.kube.objects.meta import Object
from podling.node import disk_usage
from podling.node.images import packed_names
from podling.node.images.descriptors import Descriptor, InvalidImage
from podling.node.images.shared_store import SharedStore

ANNOTATION: Final = "podling.io/upload-quota"
"""The annotation of a project's namespace with its quota, as a quantity of bytes."""
DEFAULT: Final = "50Gi"
IMAGES_MAX: Final = 500
"""The most images that one project may have. It is a third of the number that the cluster can track
for all projects together.
"""


def of(namespace: Object) -> str:
    return meta.annotations(namespace).get(ANNOTATION, DEFAULT)


class Quota:
    def __init__(self, store: SharedStore, project: str, limit: str) -> None:
        self._store = store
        self._project = project
        self._limit = limit

    def stored_blobs(self) -> dict[str, int]:
        """Return the sizes of the blobs of the project's images, by digest."""
        found: dict[str, int] = {}
        for name, image in self._store.held().items():
            if packed_names.belongs_to(name, self._project):
                with contextlib.suppress(OSError, InvalidImage):  # What is damaged is sent again.
                    blobs = (image.manifest, *self._store.blobs_of(image.manifest))
                    found |= {each.digest: each.size for each in blobs}
        return found

    def check(self, stored: dict[str, int], added: Sequence[Descriptor]) -> None:
        """Raise InvalidImage if the `added` blobs, together with the project's `stored` ones,
        exceed its quota.
        """
        images = [
            image
            for image in self._store.images()
            if any(packed_names.belongs_to(name, self._project) for name in image.names)
        ]
        if len(images) >= IMAGES_MAX:
            raise InvalidImage(
                f"{self._project} has {len(images)} images, which is its limit; those that no "
                "release uses are removed within an hour"
            )
        room = self._bytes() - sum((stored | {it.digest: it.size for it in added}).values())
        layers = {folder for image in images for folder in image.layers}
        # Layers share files by hard links, so the cached sum is too high. If it fits, the slow
        # exact count is skipped.
        if sum(map(_size_alone, layers)) > room and _size_together(layers) > room:
            raise InvalidImage(
                f"it would exceed the {self._limit} that the code of {self._project} may take. "
                "Code that no release uses is removed within an hour. An administrator can raise "
                f"the quota: podling kubectl annotate --overwrite namespace {self._project} "
                f"{ANNOTATION}=SIZE"
            )

    def _bytes(self) -> int:
        try:
            return quantity.parse(self._limit).value()
        except quantity.QuantityError:
            raise InvalidImage(
                f"the annotation {ANNOTATION} of the namespace {self._project} must be a size "
                f"such as {DEFAULT}, not {self._limit!r}"
            ) from None


@functools.lru_cache(maxsize=4096)
def _size_alone(layer: Path) -> int:
    """Return the disk usage of an unpacked layer. It can be cached, because a layer
    never changes.
    """
    return disk_usage.walk(layer).size


def _size_together(layers: Iterable[Path]) -> int:
    sizes: dict[int, int] = {}
    for layer in layers:
        sizes |= disk_usage.sizes_by_inode(layer)
    return sum(sizes.values())
