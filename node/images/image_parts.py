"""The layers of a stored image, in either format, and how each becomes a directory."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from podling.aiokit.system import os_errors
from podling.node.images import layers, packed_dates, packed_format, packed_trees
from podling.node.images.descriptors import Descriptor, ImageConfig, InvalidImage, Manifest
from podling.node.images.layer_folders import LayerFolders


@dataclass(frozen=True, slots=True)
class Part:
    """One layer."""

    blobs: Sequence[Descriptor]
    diff_id: str
    folder: Path
    packed: packed_format.Layer | None = None
    """Without this, its one blob is a tar archive."""
    is_top: bool = False


def of(manifest: Manifest, config: ImageConfig, folders: LayerFolders) -> list[Part]:
    """Return the layers, the lowest first. Raises InvalidImage."""
    places = [*zip(config.diff_ids, folders.of(config.diff_ids), strict=True)]
    if packed := packed_format.layers(manifest, config):
        return [
            Part(
                [it for bundle in layer.bundles for it in bundle],
                *place,
                layer,
                layer is packed[-1],
            )
            for layer, place in zip(packed, places, strict=True)
        ]
    if len(places) != len(manifest.layers):
        raise InvalidImage("the image config and the manifest list different layers")
    return [Part([blob], *place) for blob, place in zip(manifest.layers, places, strict=True)]


@dataclass(frozen=True, slots=True)
class Unpacker:
    """Makes the directories of one image's layers. Methods raise InvalidImage and OSError."""

    folders: LayerFolders
    blob: Callable[[str], Path]
    discard_if_damaged: Callable[[str], None]
    is_project: bool

    def unpack(
        self, parts: Sequence[Part], earlier: Callable[[], Iterable[Part]], *, again: bool
    ) -> None:
        """`earlier` yields layers of the same project. With `again`, sealed ones are made too."""
        below: list[Path] = []
        for part in parts:
            if again or not self.folders.matches_seal(part.folder):
                if part.packed:
                    self._pieces(part.packed, part, [] if again else [*earlier()], again)
                else:
                    self._archive(part, below)
            below.insert(0, part.folder)

    def _archive(self, part: Part, below: Sequence[Path]) -> None:
        finish = packed_dates.set_date if self.is_project else None
        try:
            with self.blob(part.blobs[0].digest).open("rb") as archive:
                unpack = partial(layers.unpack, archive, below=below, diff_id=part.diff_id)
                with os_errors.naming("unpack", part.folder):
                    self.folders.make(part.folder, unpack, finish)
        except InvalidImage:
            self.discard_if_damaged(part.blobs[0].digest)
            raise

    def _pieces(
        self, layer: packed_format.Layer, part: Part, earlier: Sequence[Part], again: bool
    ) -> None:
        bases = self._most_alike(layer, earlier)
        unpack = partial(packed_trees.unpack, layer, self.blob, bases)
        code = (it for it in earlier if it.packed and it.packed.python and it.is_top == part.is_top)
        date, folder = (
            partial(packed_dates.set_date, rivals=[it.folder for it in code]),
            part.folder,
        )
        finish = date if self.is_project else None
        with os_errors.naming("unpack", folder):
            # Two processes need not compile to the same bytes.
            self.folders.make(folder, unpack, finish, trusts_seal=not again)

    def _most_alike(
        self, layer: packed_format.Layer, earlier: Iterable[Part]
    ) -> dict[Path, packed_format.Layer]:
        """Return the intact layer that shares the most with `layer`, if there is any."""
        wanted = {piece.digest for bundle in layer.bundles for piece in bundle}

        def shared(part: Part) -> int:
            return sum(blob.size for blob in part.blobs if blob.digest in wanted)

        for part in sorted(earlier, key=shared, reverse=True):
            fits = part.packed and part.packed.python == layer.python
            if part.packed and fits and self.folders.matches_seal(part.folder):
                return {part.folder: part.packed}
        return {}
