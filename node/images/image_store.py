"""The images of one machine, in one directory that all its nodes share.

The directory is an OCI image layout, which other tools can read, with unpacked layers added:

    oci-layout  index.json  blobs/sha256/…     as in the OCI image specification
    layers/<chain id>/                         an unpacked layer, ready for overlayfs
    holders/                                   keep images that are in use but have no name
    ingest/  found/                            see `unfinished_pulls`

Names are in `index.json`. Several processes may write at once: blobs and layers are written under a
temporary name and renamed, and the index is changed under a lock.
"""

import contextlib
import fcntl
import hashlib
import json
import os
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, BinaryIO, Final

from podling.aiokit.file_trees import remove_tree
from podling.node import disk_usage
from podling.node.images import descriptors, layers, references
from podling.node.images.descriptors import Descriptor, ImageConfig, InvalidImage
from podling.node.images.image_policy import OPEN, ImagePolicy
from podling.node.images.origins import Origin
from podling.node.images.references import Reference

NAME: Final = "org.opencontainers.image.ref.name"
"""The annotation that holds an image's name in an OCI layout; Podling writes complete names."""

PINNED: Final = "io.cri-containerd.pinned"

INDEXES: Final = "io.podling.image.indexes"
"""The annotation with the digests of the indexes between a name and its manifest, outermost
first.
"""

INGEST: Final = "ingest"

FOLDER_NAME: Final = 16
"""The length of the chain ID prefix that names a layer's directory. It is short because the options
of an overlay mount are limited to 4 KiB.
"""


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


class ImageStore:
    """The image store of a machine. Its directory is created when the first image is added."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._listed: tuple[bytes, list[Image]] = b"", []
        """The last read index and its images, which can be cached because blobs never change."""

    def images(self) -> list[Image]:
        """Return all images, each once however many names it has."""
        index, (known, images) = self._index_bytes(), self._listed
        if index == known:
            return [*images]
        names: dict[str, dict[str, Origin]] = {}
        entries: dict[str, Descriptor] = {}
        pinned, indexes = set(), {}
        for entry in _entries(index):
            found = descriptors.descriptor(entry)
            entries[found.digest] = found
            origin = Origin.read(entry["annotations"])
            names.setdefault(found.digest, {})[entry["annotations"][NAME]] = origin
            if PINNED in entry["annotations"]:
                pinned.add(found.digest)
            if outermost := _indexes(entry)[:1]:
                indexes[entry["annotations"][NAME]] = outermost[0]
        images = []
        for digest, manifest in entries.items():
            with contextlib.suppress(FileNotFoundError):  # It is being removed right now.
                image = self._image(manifest, names[digest])
                own = {name: indexes[name] for name in image.names if name in indexes}
                images.append(replace(image, pinned=digest in pinned, index_digests=own))
        if len(images) == len(entries):
            self._listed = index, [*images]
        return images

    def find(self, text: str, policy: ImagePolicy = OPEN) -> Image | None:
        """Find an image by name, by `repository@digest`, or by ID with or without `sha256:`.

        An image that `policy` does not accept under that name is not found.
        """
        images = self.images()
        if policy != OPEN:
            images = [
                image
                for image in images
                if any(policy.accepts(n, o.signer) for n, o in image.origins_of(text).items())
            ]
        for image in images:
            if text.removeprefix("sha256:") == image.id.removeprefix("sha256:"):
                return image
        with contextlib.suppress(references.InvalidReference):
            wanted = references.parse(text)
            name = str(wanted.at(wanted.digest) if wanted.digest else wanted)
            for image in images:
                if name in (image.digests if wanted.digest else image.names):
                    return image
        return None

    def name(
        self,
        reference: Reference,
        manifest: Descriptor,
        *,
        pinned: bool = False,
        indexes: Sequence[str] = (),
        origin: Origin = Origin(),  # noqa: B008 - frozen
    ) -> Image:
        """Unpack an image whose blobs are in the store, and give it a name.

        `indexes` are the digests of the indexes that led to the manifest, the outermost first.
        Raises InvalidImage and OSError, and then changes nothing.
        """
        # A digest may be that of an index, and says nothing of what the tag beside it means.
        name = str(reference.at(reference.digest) if reference.digest else reference)
        self._unpack(manifest)
        with self._editing_index() as entries:
            kept = [entry for entry in entries if entry["annotations"][NAME] != name]
            for entry in entries:
                if (entry["annotations"][NAME], entry["digest"]) == (name, manifest.digest):
                    origin = origin.after(Origin.read(entry["annotations"]))
            annotations = {NAME: name} | ({PINNED: "pinned"} if pinned else {})
            annotations |= origin.annotations()
            annotations |= {INDEXES: ",".join(indexes)} if indexes else {}
            entries[:] = [*kept, {**_fields(manifest), "annotations": annotations}]
        image = self._image(manifest, {name: origin})
        return replace(image, index_digests={name: indexes[0]} if indexes else {})

    def remove(self, image: Image) -> None:
        """Remove an image with all its names, and the blobs and layers that no other image
        needs.
        """
        with self._editing_index() as entries:
            entries[:] = [entry for entry in entries if entry["digest"] != image.manifest.digest]
            self._collect(entries)

    def untag(self, image: Image, name: str) -> None:
        """Remove one name of an image, and the image itself if that was its last name."""
        with self._editing_index() as entries:
            entries[:] = [entry for entry in entries if entry["annotations"][NAME] != name]
            self._collect(entries)

    def hold(self, image: Image, record: Path) -> None:
        """Keep an image's layers, whatever happens to its names, while the file `record` exists."""
        holder = self.folder / "holders" / f"{record.stem}-{image.id[-FOLDER_NAME:]}"
        holder.parent.mkdir(mode=0o755, exist_ok=True)
        holder.write_text(json.dumps({**_fields(image.manifest), "record": str(record)}))

    @contextlib.contextmanager
    def fetching(self) -> Iterator[None]:
        """Protect newly downloaded blobs from garbage collection until the context is left."""
        self.folder.mkdir(mode=0o755, parents=True, exist_ok=True)
        with (self.folder / ".fetching").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_SH)
            yield

    # Blobs.

    def has_blob(self, digest: str) -> bool:
        return self.blob(digest).exists()

    def blob(self, digest: str) -> Path:
        algorithm, _, value = digest.partition(":")
        if algorithm != "sha256" or not value.isalnum():
            raise InvalidImage(f"unsupported digest {digest}")
        return self.folder / "blobs" / algorithm / value

    @contextlib.contextmanager
    def new_blob(self, digest: str) -> Iterator[BinaryIO]:
        """Yield a file to write to, which becomes the blob if the block ends without an error.

        Raises InvalidImage if what was written has another digest.
        """
        path = self.blob(digest)
        path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        descriptor, beside = tempfile.mkstemp(prefix=".new-", dir=path.parent)
        try:
            with open(descriptor, "w+b") as file:
                yield file
                file.seek(0)
                found = f"sha256:{hashlib.file_digest(file, 'sha256').hexdigest()}"
            if found != digest:
                raise InvalidImage(f"the blob {digest} has the digest {found}")
            os.replace(beside, path)
        except BaseException:
            os.unlink(beside)
            raise

    def add_blob(self, content: bytes) -> str:
        digest = descriptors.digest_of(content)
        if not self.has_blob(digest):
            with self.new_blob(digest) as file:
                file.write(content)
        return digest

    def usage(self) -> tuple[int, int]:
        """Return the bytes and inodes that the whole store uses."""
        return disk_usage.walk(self.folder)

    # Layers.

    def _unpack(self, descriptor: Descriptor) -> None:
        manifest = descriptors.manifest(self.blob(descriptor.digest).read_bytes())
        config = descriptors.image_config(self.blob(manifest.config.digest).read_bytes())
        if len(config.diff_ids) != len(manifest.layers):
            raise InvalidImage("the image config and the manifest list different layers")
        folders = self._layer_folders(config.diff_ids)
        for number, (layer, diff_id) in enumerate(
            zip(manifest.layers, config.diff_ids, strict=True)
        ):
            if not folders[number].exists():
                with (
                    self.blob(layer.digest).open("rb") as archive,
                    self._new(folders[number]) as new,
                ):
                    layers.unpack(archive, new, folders[:number][::-1], diff_id)

    def _layer_folders(self, diff_ids: Sequence[str]) -> list[Path]:
        """Return the directories of an image's unpacked layers, the lowest first."""
        return [
            self.folder / "layers" / chain_id.removeprefix("sha256:")[:FOLDER_NAME]
            for chain_id in descriptors.chain_ids(diff_ids)
        ]

    @contextlib.contextmanager
    def _new(self, folder: Path) -> Iterator[Path]:
        """Yield a temporary directory to fill, then rename it to `folder` unless another process
        won.
        """
        # Closed to other users: layers hold setuid programs and devices.
        folder.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        beside = Path(tempfile.mkdtemp(prefix=".new-", dir=folder.parent))
        try:
            beside.chmod(0o755)
            yield beside
            with contextlib.suppress(FileExistsError, OSError):
                beside.rename(folder)
        finally:
            remove_tree(beside)

    # The index.

    def _image(self, descriptor: Descriptor, origins: Mapping[str, Origin]) -> Image:
        manifest = descriptors.manifest(self.blob(descriptor.digest).read_bytes())
        config = descriptors.image_config(self.blob(manifest.config.digest).read_bytes())
        return Image(
            id=manifest.config.digest,
            names=tuple(origins),
            manifest=descriptor,
            config=config,
            size=sum(layer.size for layer in manifest.layers) + manifest.config.size,
            layers=tuple(self._layer_folders(config.diff_ids)[::-1]),
            origins=origins,
        )

    def _index_bytes(self) -> bytes:
        try:
            return self._index_path.read_bytes()
        except FileNotFoundError:
            return b""

    @property
    def _index_path(self) -> Path:
        return self.folder / "index.json"

    @contextlib.contextmanager
    def _editing_index(self) -> Iterator[list[dict[str, Any]]]:
        """Lock the index and yield its entries for modification; they are written on exit."""
        self.folder.mkdir(mode=0o755, parents=True, exist_ok=True)
        with (self.folder / ".lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            entries = _entries(self._index_bytes())
            yield entries
            (self.folder / "oci-layout").write_text('{"imageLayoutVersion": "1.0.0"}\n')
            document = {"schemaVersion": 2, "mediaType": descriptors.INDEX, "manifests": entries}
            beside = self.folder / ".index.json"
            beside.write_text(json.dumps(document, indent=2) + "\n")
            beside.replace(self._index_path)

    def _collect(self, entries: Sequence[Mapping[str, Any]]) -> None:
        """Remove the blobs and layers that neither `entries` nor a container need."""
        blobs, folders = set[str](), set[Path]()
        for entry in [*entries, *self._live_holders()]:
            image = self._image(descriptors.descriptor(entry), {})
            manifest = descriptors.manifest(self.blob(image.manifest.digest).read_bytes())
            blobs |= {image.manifest.digest, image.id, *(layer.digest for layer in manifest.layers)}
            blobs.update(_indexes(entry))
            folders |= {*image.layers}
        with (self.folder / ".fetching").open("w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                return  # The next removal finds what is left.
            for path in (self.folder / "blobs" / "sha256").glob("[!.]*"):
                if f"sha256:{path.name}" not in blobs:
                    path.unlink()
            for path in (self.folder / INGEST).glob("*"):
                path.unlink()
            for path in (self.folder / "layers").glob("[!.]*"):
                if path not in folders:
                    remove_tree(path)

    def _live_holders(self) -> Iterator[Mapping[str, Any]]:
        for path in (self.folder / "holders").glob("*"):
            holder = json.loads(path.read_text())
            if Path(holder["record"]).exists():
                yield holder
            else:
                path.unlink(missing_ok=True)


def _entries(index: bytes) -> list[dict[str, Any]]:
    entries: list[dict[str, Any]] = json.loads(index)["manifests"] if index else []
    return [entry for entry in entries if NAME in (entry.get("annotations") or {})]


def _indexes(entry: Mapping[str, Any]) -> list[str]:
    return [*filter(None, entry.get("annotations", {}).get(INDEXES, "").split(","))]


def _fields(descriptor: Descriptor) -> dict[str, Any]:
    return {
        "mediaType": descriptor.media_type,
        "digest": descriptor.digest,
        "size": descriptor.size,
    }
