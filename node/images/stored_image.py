"""An image in the store, with the names that lead to it. Pure."""

import contextlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from podling.node.images import references
from podling.node.images.descriptors import Descriptor, ImageConfig
from podling.node.images.origins import Origin
from podling.node.images.references import Reference


@dataclass(frozen=True, slots=True)
class Image:
    """An unpacked image in the store, ready to run."""

    id: str
    """The image ID: the digest of its configuration, as in other container engines."""
    names: tuple[str, ...]
    """The image's complete references, by tag or by the digest that it was pulled with."""
    manifest: Descriptor
    config: ImageConfig
    size: int
    """The compressed size in bytes."""
    layers: tuple[Path, ...]
    """The unpacked layers, the highest first."""
    pinned: bool = False
    """Whether the image was loaded from a file. It cannot be pulled again, so it is never
    collected.
    """
    index_digests: Mapping[str, str] = field(default_factory=dict, hash=False)
    """For each name that the registry resolved to an index, the digest of that index."""
    origins: Mapping[str, Origin] = field(default_factory=dict, hash=False, compare=False)
    """How each name got into the store."""

    @property
    def tags(self) -> tuple[str, ...]:
        return tuple(name for name in self.names if "@" not in name)

    @property
    def digests(self) -> tuple[str, ...]:
        """Return the image's `repository@digest` names, by the digests of its indexes and
        manifest.
        """
        found = [*map(references.parse, self.names)]
        own = {str(each.at(each.digest or self.manifest.digest)) for each in found}
        resolved = {self._resolved(each) for each in found}
        return (*sorted(resolved), *sorted(own - resolved))

    def repo_digest(self, name: str) -> str:
        """Return the `repository@digest` that `name` resolved to, or the ID of a loaded image."""
        if self.pinned or not self.names:
            return self.id
        with contextlib.suppress(references.InvalidReference):
            reference = references.parse(name)
            if reference.digest or str(reference) in self.names:
                return self._resolved(reference)
        return self.digests[0]

    def origins_of(self, text: str) -> dict[str, Origin]:
        """Return the stored names, with their origins, through which `text` means this image.

        `text` is a name, a `repository@digest`, or an ID with or without `sha256:`.
        """
        if text.removeprefix("sha256:") == self.id.removeprefix("sha256:"):
            return dict(self.origins)
        try:
            wanted = references.parse(text)
        except references.InvalidReference:
            return {}
        return {name: origin for name, origin in self.origins.items() if self._means(name, wanted)}

    def logins(self, text: str) -> tuple[str, ...]:
        """Return the fingerprints of the credentials with which a pod may use the image as `text`.

        There are none if every pod may.
        """
        found = [origin.logins for origin in self.origins_of(text).values()]
        return tuple(each for logins in found for each in logins) if all(found) else ()

    def _means(self, name: str, wanted: Reference) -> bool:
        if not wanted.digest:
            return name == str(wanted)
        stored = references.parse(name)
        own = str(stored.at(stored.digest or self.manifest.digest))
        return str(wanted.at(wanted.digest)) in (own, self._resolved(stored))

    def _resolved(self, name: Reference) -> str:
        digest = name.digest or self.index_digests.get(str(name), self.manifest.digest)
        return str(name.at(digest))
