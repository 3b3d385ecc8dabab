"""Imports and exports image archives, as written by `docker save`, `podman save` or skopeo.

Two formats are read, from a tar archive (optionally compressed) or a directory: the OCI image
layout, and Docker's older format, whose `manifest.json` names plain tar files. Exports are OCI
layouts with such a `manifest.json` added, so that every engine can load them.
"""

import contextlib
import hashlib
import io
import json
import os
import re
import shutil
import tarfile
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import IO, Any, BinaryIO, Final

from podling.aiokit.files import input_files
from podling.aiokit.system import os_errors
from podling.aiokit.timing.clock import system_wall_clock
from podling.node.images import descriptors, layers, overlay, references
from podling.node.images.descriptors import Descriptor, InvalidImage
from podling.node.images.image_store import NAME, Image, ImageStore
from podling.node.images.references import Reference
from podling.node.images.shared_store import SharedStore

FULL_NAMES: Final = ("io.containerd.image.name", NAME)
"""The annotations that may hold an image's name, in order of preference."""
_TAG = re.compile(r"latest|v?[0-9][\w.-]*")
"""Matches a name that is only a tag, as skopeo and umoci write it into a layout."""

_Named = tuple[Reference, Descriptor]


def load(store: ImageStore, source: Path, name: str = "") -> list[Image]:
    """Import all images of an archive or directory. Raises InvalidImage and OSError.

    `name` is used for an image that has none. One that has only a tag is named after the file.
    """
    if source.is_dir():
        return load_folder(store, source, name, repository_of(source))
    with source.open("rb") as file, extracted(file, str(source)) as folder:
        return load_folder(store, folder, name, repository_of(source))


def repository_of(source: Path) -> str:
    """Return the repository for an image in this file that has only a tag."""
    return source.resolve().name.partition(".")[0].lower()


@contextlib.contextmanager
def extracted(file: BinaryIO, label: str) -> Iterator[Path]:
    """Yield a temporary directory with the files of an archive, which may come from a pipe."""
    with tempfile.TemporaryDirectory(prefix="podling-image-") as folder:
        try:
            if file.seekable():
                _extract(file, Path(folder))
            else:
                with tempfile.TemporaryFile() as copy:
                    shutil.copyfileobj(file, copy)
                    _extract(copy, Path(folder))
        except layers.DAMAGED as error:
            raise InvalidImage(f"{label} is not an image archive: {error}") from None
        yield Path(folder)


def check_format(folder: Path) -> None:
    if not (folder / "index.json").exists() and not (folder / "manifest.json").exists():
        raise InvalidImage("neither an OCI image layout nor a `docker save` archive")


def load_folder(store: ImageStore, folder: Path, name: str, repository: str) -> list[Image]:
    """Import all images of an extracted archive, or none if any of them is broken."""
    check_format(folder)
    with store.importing():
        try:
            found = [*_load(store, folder, name, repository)]
        except FileNotFoundError as error:
            missing = os.path.relpath(error.filename, folder)
            raise InvalidImage(f"the archive is incomplete: it has no {missing}") from None
        for manifest in {manifest for _, manifest in found}:
            store.unpack(manifest, verify=True)
        images = [store.name(reference, manifest, pinned=True) for reference, manifest in found]
        names = [name for image in images for name in image.names]
        SharedStore(store.folder).await_use(names, system_wall_clock())
        return images


def save(store: ImageStore, images: Sequence[Image], file: IO[bytes]) -> None:
    """Write images as one tar archive."""
    index, listed = [], []
    blobs = dict[str, None]()
    for image in images:
        manifest = descriptors.manifest(input_files.read(store.blob(image.manifest.digest)))
        digests = [layer.digest for layer in manifest.layers]
        blobs |= dict.fromkeys([image.manifest.digest, image.id, *digests])
        short = [references.familiar(references.parse(name)) for name in image.tags]
        listed.append(
            {"Config": _path(image.id), "RepoTags": short, "Layers": [_path(d) for d in digests]}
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


def _extract(file: BinaryIO, folder: Path) -> None:
    """Extract an archive, creating only regular files so that no name can escape the directory."""
    links: dict[overlay.Parts, str] = {}
    with tarfile.open(fileobj=layers.uncompressed(file), mode="r|*") as archive:
        for entry in archive:
            parts = overlay.resolve(entry.name, lambda _: None)
            if entry.issym() or entry.islnk():
                links[parts] = entry.linkname if entry.issym() else f"/{entry.linkname}"
            elif entry.isreg() and (content := archive.extractfile(entry)):
                path = folder.joinpath(*parts)
                path.parent.mkdir(parents=True, exist_ok=True)
                with os_errors.naming("extract", path), path.open("wb") as target:
                    shutil.copyfileobj(content, target, 1024 * 1024)
    # `docker save` writes a layer that occurs twice as a link.
    for parts in links:
        path, found = folder.joinpath(*parts), overlay.resolve("/".join(parts), links.get)
        if folder.joinpath(*found).is_file() and not path.exists():
            path.parent.mkdir(parents=True, exist_ok=True)
            os.link(folder.joinpath(*found), path)


def _load(store: ImageStore, folder: Path, name: str, repository: str) -> Iterator[_Named]:
    if (folder / "index.json").exists():
        yield from _load_layout(store, folder, name, repository)
        return
    try:
        yield from _load_docker(store, folder, name)
    except (json.JSONDecodeError, UnicodeError, KeyError, TypeError) as error:
        raise InvalidImage(f"manifest.json is not in `docker save` format: {error!r}") from None


def _load_layout(store: ImageStore, folder: Path, given: str, repository: str) -> Iterator[_Named]:
    """Import the images of an OCI layout. Entries that share a name are platforms of one image."""
    named: dict[str, list[dict[str, Any]]] = {}
    index = descriptors.read_json(input_files.read(folder / "index.json"))
    for entry in descriptors.entries(index):
        annotations = entry.get("annotations") or {}
        name = next((str(annotations[key]) for key in FULL_NAMES if key in annotations), "")
        if _TAG.fullmatch(name):
            name = f"{repository}:{name}" if repository else ""
        named.setdefault(given or name, []).append(entry)
    if len(named) > 1:
        named.pop("", None)  # Nothing could refer to them.
    for name, entries in named.items():
        if len(entries) == 1:
            found = descriptors.descriptor(entries[0])
        else:
            found = _choose(folder, entries[::-1])
        way = _read_manifests(folder, found)
        _check_given_name(given, way)
        content = way[-1]
        manifest = descriptors.manifest(content)
        for blob in (manifest.config, *manifest.layers):
            _copy_blob(store, folder / _path(blob.digest), blob.digest)
        yield _name(name), _add_manifest(store, content)


def _read_manifests(folder: Path, found: Descriptor) -> list[bytes]:
    """Return the nested indexes that lead to this machine's manifest, and then that manifest."""
    way = [_checked(folder, found)]
    for _ in range(descriptors.NESTING_LIMIT):
        if found.media_type in descriptors.INDEXES:
            found = _choose(folder, descriptors.entries(descriptors.read_json(way[-1])))
            way.append(_checked(folder, found))
    return way


def _check_given_name(name: str, manifests: Sequence[bytes]) -> None:
    """A pod that is pinned to a digest must not get other content under that name."""
    digest = references.parse(name).digest if name else ""
    if digest and not any(descriptors.has_digest(each, digest) for each in manifests):
        raise InvalidImage(f"the image does not have the digest {digest}; name it with a tag")


def _checked(folder: Path, manifest: Descriptor) -> bytes:
    content = input_files.read(folder / _path(manifest.digest))
    descriptors.check_digest(content, manifest.digest, "a manifest of the archive")
    return content


def _choose(folder: Path, entries: list[dict[str, Any]]) -> Descriptor:
    """Return the best platform among those that were saved.

    Docker saves a whole index, but the content only of the platforms that it has pulled.
    """
    saved = [entry for entry in entries if _is_saved(folder, descriptors.descriptor(entry))]
    return descriptors.for_this_machine({"manifests": saved or entries})


def _is_saved(folder: Path, entry: Descriptor) -> bool:
    file = folder / _path(entry.digest)
    if not file.exists() or entry.media_type not in descriptors.MANIFESTS:
        return file.exists()
    listed = descriptors.manifest(input_files.read(file)).layers
    return all((folder / _path(layer.digest)).exists() for layer in listed)


def _load_docker(store: ImageStore, folder: Path, given: str) -> Iterator[_Named]:
    """Import an archive in Docker's older format, building a manifest with the layers' digests."""
    for entry in json.loads(input_files.read(folder / "manifest.json")):
        config = input_files.read(_inside(folder, entry["Config"]))
        copied = []
        for path in entry["Layers"]:
            source = _inside(folder, path)
            with source.open("rb") as file:
                digest = f"sha256:{hashlib.file_digest(file, 'sha256').hexdigest()}"
            _copy_blob(store, source, digest)
            copied.append(_fields(descriptors.LAYER, digest, source.stat().st_size))
        manifest = {
            "schemaVersion": 2,
            "mediaType": descriptors.MANIFEST,
            "config": _fields(descriptors.CONFIG, store.add_blob(config), len(config)),
            "layers": copied,
        }
        content = json.dumps(manifest).encode()
        _check_given_name(given, [content])
        added = _add_manifest(store, content)
        for name in [given] if given else entry.get("RepoTags") or [""]:
            yield _name(name), added


def _add_manifest(store: ImageStore, content: bytes) -> Descriptor:
    store.add_blob(content)
    return descriptors.describe(content)


def _copy_blob(store: ImageStore, source: Path, digest: str) -> None:
    store.discard_if_damaged(digest)
    if not store.has_blob(digest):
        with store.new_blob(digest) as target, source.open("rb") as file:
            shutil.copyfileobj(file, target, 1024 * 1024)


def _name(text: str) -> Reference:
    if not text:
        raise InvalidImage("the image has no name: give it one with --name")
    return references.parse(text)


def _inside(folder: Path, name: str) -> Path:
    path = (folder / name).resolve()
    if not path.is_relative_to(folder.resolve()):
        raise InvalidImage(f"the archive refers to a file outside itself: {name}")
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
