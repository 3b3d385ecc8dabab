"""The cluster's list of packed and loaded images, and the rules for collecting them. Pure."""

import hashlib
from collections.abc import Collection, Mapping, Set
from dataclasses import dataclass, field, replace
from typing import Final

import msgspec

from podling.node.images import packed_names
from podling.node.images.descriptors import Descriptor

VERSION: Final = 1
IMAGES_MAX: Final = 1500
BYTES_MAX: Final = 900_000
"""Less than a ConfigMap holds, so that the entries of a full catalogue can still change."""
REMOVALS_MAX: Final = 2000
FIRST_GRACE: Final = 7 * 24 * 3600
"""The seconds for which an image that a user has packed or loaded waits for its first workload."""
GRACE: Final = 1800
"""The seconds for which it is kept after the last one. A deploy's image waits only this long."""


class CatalogueError(ValueError):
    """The catalogue is full, damaged, or of a later release."""


@dataclass(frozen=True, slots=True)
class Entry:
    manifest: Descriptor
    machine: str = ""
    """The machine that entered the image, which is asked for it first."""
    platform: str = ""
    expires: int = 0
    """When a packed image is collected, in Unix time; 0 while a workload names it."""
    awaited: int = 0
    """When a user last packed or loaded it. A pod that ran before that was not its first use."""


@dataclass(frozen=True, slots=True)
class Catalogue:
    version: int = VERSION
    images: dict[str, Entry] = field(default_factory=dict)
    """The entries by complete name, the latest last."""
    removed: tuple[str, ...] = ()
    """Hashes of the latest removed names. Machines delete only these, and not whatever is absent,
    because the catalogue of a restored cluster lacks the images that are newer than the backup.
    """

    def encode(self) -> str:
        return msgspec.json.encode(self).decode()

    def was_removed(self, name: str) -> bool:
        return name not in self.images and _hash(name) in self.removed

    def adding(self, name: str, entry: Entry) -> Catalogue:
        """Raises CatalogueError if there is no room."""
        images = {key: each for key, each in self.images.items() if key != name} | {name: entry}
        gone = _hash(name)
        added = Catalogue(VERSION, images, tuple(each for each in self.removed if each != gone))
        if name not in self.images and (
            len(images) > IMAGES_MAX or len(msgspec.json.encode(added)) > BYTES_MAX
        ):
            raise CatalogueError(
                f"the cluster already shares {len(self.images)} images, which is its limit; "
                "see: podling image remove --help"
            )
        return added

    def without(self, names: Collection[str]) -> Catalogue:
        images = {name: entry for name, entry in self.images.items() if name not in names}
        removed = (*self.removed, *(_hash(name) for name in self.images if name in names))
        return Catalogue(VERSION, images, removed[-REMOVALS_MAX:])

    def collected(
        self, named: Set[str], started: Mapping[str, float], now: float, *, may_remove: bool
    ) -> Catalogue:
        """Return the catalogue after a complete listing has found the digests in `named`.

        `started` says when a container of a digest was last started, as far as that is known.
        """
        images, expired = dict(self.images), set[str]()
        for name, entry in self.images.items():
            if not packed_names.is_reserved(name):
                continue
            has_run = started.get(entry.manifest.digest, -1) >= entry.awaited
            if entry.manifest.digest in named:
                images[name] = replace(entry, expires=0)
            elif not entry.expires or (has_run and entry.expires > now + GRACE):
                images[name] = replace(entry, expires=int(now) + GRACE)
            elif entry.expires < now and may_remove:
                expired.add(name)
        return replace(self, images=images).without(expired)


def decode(text: str) -> Catalogue:
    """Raises CatalogueError."""
    try:
        version = msgspec.json.decode(text, type=Mapping[str, object]).get("version")
        if version != VERSION:
            raise ValueError(f"it has version {version}, and this Podling knows {VERSION}")
        return msgspec.json.decode(text, type=Catalogue)
    except (ValueError, msgspec.DecodeError) as error:
        raise CatalogueError(f"the list of shared images cannot be read: {error}") from None


def _hash(name: str) -> str:
    return hashlib.sha256(name.encode()).hexdigest()[:16]
