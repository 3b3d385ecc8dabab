"""The format of the layers of packed code, in which an edit changes only one small blob. Pure.

A layer is a list of bundles, each with some of its entries. A bundle is the length of its header in
four bytes, the header, which is a list of `Item` in MessagePack, and the contents of its files. It
is cut into pieces, each a blob of one zstd frame. The manifest lists the pieces of all layers in
order, and their media types say where a layer or a bundle begins.

A layer's diff ID is the digest of the list of its pieces, so it is checked without reading them.
Code that an earlier release has packed has ordinary layers, and none of these media types.
"""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

import msgspec

from podling.node.images import descriptors
from podling.node.images.descriptors import Descriptor, ImageConfig, InvalidImage, Manifest

VERSION: Final = 2
_FAMILY: Final = "application/vnd.podling."
LAYER, BUNDLE, MORE = (f"{_FAMILY}{kind}.v{VERSION}+zstd" for kind in ("layer", "bundle", "more"))
PIECE_BYTES: Final = 4 << 20
"""The most bytes of files in one piece."""
HEADER_BYTES: Final = 8 << 20
PIECES_MAX: Final = 12_000
"""The most pieces of a layer. A manifest with two such layers has less than 4 MiB."""
LAYERS_MAX: Final = 2
ANY_PYTHON: Final = "python3"
"""Stands for the Python of a project that has no virtual environment."""

Bundle = tuple[Descriptor, ...]


class Item(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """A file if it has a size, a link if it has a target, and otherwise a directory."""

    name: bytes
    """The path in the image, without the first slash."""
    mode: int
    time: int
    size: int | None = None
    target: bytes = b""


@dataclass(frozen=True, slots=True)
class Layer:
    bundles: tuple[Bundle, ...]
    python: str
    """The Python for which its modules are compiled, such as `python3.12`, or "" for data."""

    @property
    def pieces(self) -> list[Descriptor]:
        """Return the layer's part of a manifest."""
        kinds = (LAYER, BUNDLE)
        return [
            Descriptor(MORE if inner else kinds[bool(outer)], piece.digest, piece.size)
            for outer, bundle in enumerate(self.bundles)
            for inner, piece in enumerate(bundle)
        ]

    @property
    def diff_id(self) -> str:
        digests = [[piece.digest for piece in bundle] for bundle in self.bundles]
        return descriptors.digest_of(json.dumps([VERSION, self.python, digests]).encode())


def header(items: Sequence[Item]) -> bytes:
    encoded = msgspec.msgpack.encode(items)
    return len(encoded).to_bytes(4) + encoded


def items(encoded: bytes) -> list[Item]:
    """Parse a header without its length. Raises InvalidImage."""
    try:
        return msgspec.msgpack.decode(encoded, type=list[Item])
    except msgspec.DecodeError as error:
        raise InvalidImage(f"the list of packed files is damaged: {error}") from None


def layers(manifest: Manifest, config: ImageConfig) -> list[Layer]:
    """Return the layers, the lowest first, or none for an ordinary image. Raises InvalidImage."""
    if not manifest.layers or not manifest.layers[0].media_type.startswith(_FAMILY):
        return []
    found: list[list[list[Descriptor]]] = []
    for piece in manifest.layers:
        if piece.media_type == LAYER:
            found.append([[piece]])
        elif piece.media_type == BUNDLE and found:
            found[-1].append([piece])
        elif piece.media_type == MORE and found:
            found[-1][-1].append(piece)
        else:
            raise InvalidImage(
                f"the code has the format {piece.media_type}, and this Podling reads format "
                f"{VERSION}; upgrade Podling on this machine"
            )
    if len(found) > LAYERS_MAX or len(manifest.layers) > LAYERS_MAX * PIECES_MAX:
        raise InvalidImage("the packed code has too many layers or pieces")
    parsed = [Layer(tuple(map(tuple, bundles)), config.bytecode) for bundles in found]
    if tuple(layer.diff_id for layer in parsed) != config.diff_ids:
        raise InvalidImage("the image config and the manifest list different layers")
    return parsed
