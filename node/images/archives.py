"""Images as files: what `docker save`, `podman save`, `skopeo copy` and `podling image save` write.

Two formats are read, as a tar archive (also compressed by gzip) or as a folder: the OCI image
layout, and the older one of Docker, whose `manifest.json` names plain tar files. What is written
is an OCI layout with such a `manifest.json` beside it, so that every engine can load it.
"""

import hashlib
import io
import json
import shutil
import tarfile
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import IO, Any, Final

from podling.node.images import descriptors, references
from podling.node.images.descriptors import Descriptor, InvalidImage
from podling.node.images.image_store import NAME, Image, ImageStore
from podling.node.images.references import Reference

FULL_NAMES: Final = ("io.containerd.image.name", NAME)
"""Annotations that may hold a name, the better one first."""


def load(store: ImageStore, source: Path, name: str = "") -> list[Image]:
    """Add all images of an archive or folder. Raises InvalidImage and OSError.

    `name` is for an image that brings none.
    """
    if source.is_dir():
        return [*_load(store, source, name)]
    with tempfile.TemporaryDirectory(prefix="podling-image-") as folder:
        try:
            with tarfile.open(source) as archive:
                archive.extractall(folder, filter="data")
        except tarfile.TarError as error:
            raise InvalidImage(f"{source} is no archive of images: {error}") from None
        return [*_load(store, Path(folder), name)]


def save(store: ImageStore, images: Sequence[Image], file: IO[bytes]) -> None:
    """Write images as one tar archive."""
    index, listed = [], []
    blobs = dict[str, None]()
    for image in images:
        manifest = descriptors.manifest(store.blob(image.manifest.digest).read_bytes())
        layers = [layer.digest for layer in manifest.layers]
        blobs |= dict.fromkeys([image.manifest.digest, image.id, *layers])
        short = [references.familiar(references.parse(name)) for name in image.tags]
        listed.append(
            {"Config": _path(image.id), "RepoTags": short, "Layers": [_path(d) for d in layers]}
        )
        index += [
            {
                "mediaType": image.manifest.media_type,
                "digest": image.manifest.digest,
                "size": image.manifest.size,
                "annotations": {FULL_NAMES[0]: name, NAME: references.parse(name).tag},
            }
            for name in image.names
        ]
    with tarfile.open(fileobj=file, mode="w|") as archive:
        _add(archive, "oci-layout", {"imageLayoutVersion": "1.0.0"})
        _add(archive, "index.json", {"schemaVersion": 2, "manifests": index})
        _add(archive, "manifest.json", listed)
        for digest in blobs:
            archive.add(store.blob(digest), _path(digest))


def _load(store: ImageStore, folder: Path, name: str) -> Iterator[Image]:
    with store.fetching():
        if (folder / "index.json").exists():
            yield from _load_layout(store, folder, name)
        elif (folder / "manifest.json").exists():
            yield from _load_docker(store, folder, name)
        else:
            raise InvalidImage("neither an OCI image layout nor an archive of `docker save`")


def _load_layout(store: ImageStore, folder: Path, given: str) -> Iterator[Image]:
    for entry in descriptors.read_json((folder / "index.json").read_bytes()).get("manifests") or []:
        annotations = entry.get("annotations") or {}
        found = descriptors.descriptor(entry)
        if found.media_type in descriptors.INDEXES:
            index = descriptors.read_json((folder / _path(found.digest)).read_bytes())
            found = descriptors.for_this_machine(index)
        content = (folder / _path(found.digest)).read_bytes()
        manifest = descriptors.manifest(content)
        for blob in (manifest.config, *manifest.layers):
            _copy_blob(store, folder / _path(blob.digest), blob.digest)
        names = [annotations[key] for key in FULL_NAMES if key in annotations]
        yield store.name(
            _name(given or next(iter(names), "")), _add_manifest(store, content), pinned=True
        )


def _load_docker(store: ImageStore, folder: Path, given: str) -> Iterator[Image]:
    """Its layers are named by files; a manifest with their digests has to be made."""
    for entry in json.loads((folder / "manifest.json").read_bytes()):
        config = _inside(folder, entry["Config"]).read_bytes()
        layers = []
        for path in entry["Layers"]:
            source = _inside(folder, path)
            with source.open("rb") as file:
                digest = f"sha256:{hashlib.file_digest(file, 'sha256').hexdigest()}"
            _copy_blob(store, source, digest)
            layers.append(_fields(descriptors.LAYER, digest, source.stat().st_size))
        manifest = {
            "schemaVersion": 2,
            "mediaType": descriptors.MANIFEST,
            "config": _fields(descriptors.CONFIG, store.add_blob(config), len(config)),
            "layers": layers,
        }
        added = _add_manifest(store, json.dumps(manifest).encode())
        for name in [given] if given else entry.get("RepoTags") or [""]:
            yield store.name(_name(name), added, pinned=True)


def _add_manifest(store: ImageStore, content: bytes) -> Descriptor:
    kind = descriptors.media_type(descriptors.read_json(content))
    return Descriptor(kind, store.add_blob(content), len(content))


def _copy_blob(store: ImageStore, source: Path, digest: str) -> None:
    if not store.has_blob(digest):
        with store.new_blob(digest) as target, source.open("rb") as file:
            shutil.copyfileobj(file, target, 1024 * 1024)


def _name(text: str) -> Reference:
    if not text:
        raise InvalidImage("the image has no name: give it one")
    return references.parse(text)


def _inside(folder: Path, name: str) -> Path:
    path = (folder / name).resolve()
    if not path.is_relative_to(folder.resolve()):
        raise InvalidImage(f"a file outside the archive: {name}")
    return path


def _path(digest: str) -> str:
    return "blobs/" + digest.replace(":", "/", 1)


def _fields(media_type: str, digest: str, size: int) -> dict[str, Any]:
    return {"mediaType": media_type, "digest": digest, "size": size}


def _add(archive: tarfile.TarFile, name: str, content: Any) -> None:
    data = json.dumps(content).encode()
    entry = tarfile.TarInfo(name)
    entry.size, entry.mode = len(data), 0o644
    archive.addfile(entry, io.BytesIO(data))
