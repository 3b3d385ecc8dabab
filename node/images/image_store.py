"""The images of one machine, in one directory that all its nodes share.

The directory is an OCI image layout, which other tools can read, with unpacked layers added:

    oci-layout  index.json  blobs/sha256/…     as in the OCI image specification
    layers/  seals/                            see `layer_folders`
    holders/  packing/                         see `holders`
    ingest/  found/                            see `unfinished_pulls`

Names are in `index.json`. Several processes may write at once: blobs and layers are written under a
temporary name and renamed, and the index is changed under a lock.

A name enters the index only when all of its image is on disk, and leaves it before any of that is
removed. An image that is damaged nevertheless counts as absent, until it is pulled or loaded again.
"""

import contextlib
import fcntl
import hashlib
import io
import json
from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from dataclasses import replace
from pathlib import Path
from typing import Any, BinaryIO, Final, cast

from podling.aiokit.files import durable_files
from podling.aiokit.files.file_trees import remove_tree
from podling.node import disk_usage
from podling.node.images import descriptors, holders, image_parts, references
from podling.node.images.descriptors import Descriptor, InvalidImage
from podling.node.images.image_policy import OPEN, ImagePolicy
from podling.node.images.layer_folders import FOLDER_NAME, LayerFolders, set_aside
from podling.node.images.origins import Origin
from podling.node.images.references import Reference
from podling.node.images.stored_image import Image

NAME: Final = "org.opencontainers.image.ref.name"
"""The annotation that holds an image's name in an OCI layout; Podling writes complete names."""

PINNED: Final = "io.cri-containerd.pinned"

INDEXES: Final = "io.podling.image.indexes"
"""The annotation with the digests of the indexes between a name and its manifest, outermost
first.
"""

RELATIVES: Final = 12
"""How many of a project's latest images are searched for files that a new one can share."""
INGEST: Final = "ingest"
LAYOUT: Final = b'{"imageLayoutVersion": "1.0.0"}\n'

__all__ = ["INGEST", "NAME", "Image", "ImageStore", "stored_name"]


class ImageStore:
    """The image store of a machine. Its directory is created when the first image is added."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._layers = LayerFolders(folder)
        self._listed: tuple[bytes, list[Image]] = b"", []
        """The last read index and its images, which can be cached because blobs never change."""
        self._outlines: dict[str, tuple[str, int]] = {}
        """The ID and size of images by manifest, since that of packed code is slow to parse."""

    def images(self) -> list[Image]:
        """Return all images, each once however many names it has, except the damaged."""
        index, (known, images) = self._index_bytes(), self._listed
        if index == known:
            return [*images]
        names: dict[str, dict[str, Origin]] = {}
        entries: dict[str, Descriptor] = {}
        pinned, indexes = set(), {}
        for entry in _parse_index(index) or ():
            found = descriptors.descriptor(entry)
            entries[found.digest] = found
            origin = Origin.read(entry["annotations"])
            names.setdefault(found.digest, {})[_name(entry)] = origin
            if PINNED in entry["annotations"]:
                pinned.add(found.digest)
            if outermost := _indexes(entry)[:1]:
                indexes[_name(entry)] = outermost[0]
        images = []
        for digest, manifest in entries.items():
            with contextlib.suppress(OSError, InvalidImage):  # It is damaged, or being removed.
                image = self._image(manifest, names[digest])
                if not self._has_layers(image):
                    continue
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
            name = stored_name(wanted)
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
        verify: bool = False,
    ) -> Image:
        """Unpack an image whose blobs are in the store, and give it a name.

        `indexes` are the digests of the indexes that led to the manifest, the outermost first.
        With `verify`, an image that is here already is compared with its blobs, byte for byte.
        Raises InvalidImage and OSError, and then changes nothing.
        """
        name = stored_name(reference)
        self.unpack(manifest, verify=verify, name=name)
        durable_files.sync_folder(self.blob(manifest.digest).parent)
        with self._editing_index() as entries:
            kept = [entry for entry in entries if _name(entry) != name]
            for entry in entries:
                if (_name(entry), entry["digest"]) == (name, manifest.digest):
                    origin = origin.after(Origin.read(entry["annotations"]))
            annotations = {NAME: name} | ({PINNED: "pinned"} if pinned else {})
            annotations |= origin.annotations()
            annotations |= {INDEXES: ",".join(indexes)} if indexes else {}
            entries[:] = [*kept, {**_fields(manifest), "annotations": annotations}]
        image = self._image(manifest, {name: origin})
        return replace(image, index_digests={name: indexes[0]} if indexes else {})

    def unpack(self, manifest: Descriptor, *, verify: bool, name: str = "") -> None:
        """Unpack an image that is to get this name, but leave it without one."""
        is_known = any(entry["digest"] == manifest.digest for entry in self._entries())
        self._unpack(manifest, name, again=verify and is_known)

    @contextlib.contextmanager
    def importing(self) -> Iterator[None]:
        """Like `fetching`, but a failure removes the blobs and layers that no image needs."""
        try:
            with self.fetching():
                yield
        except Exception:
            with contextlib.suppress(OSError):
                self._collect(self._garbage)
            raise

    def remove(self, image: Image) -> None:
        """Remove an image with all its names, and the blobs and layers that no other image
        needs.
        """
        with self._editing_index(collect=True) as entries:
            entries[:] = [entry for entry in entries if entry["digest"] != image.manifest.digest]

    def untag(self, image: Image | None, name: str) -> None:
        """Remove one name of an image, and the image itself if that was its last name."""
        with self._editing_index(collect=True) as entries:
            entries[:] = [entry for entry in entries if _name(entry) != name]

    def hold(self, image: Image, record: Path) -> None:
        """Keep an image's layers, whatever happens to its names, while the file `record` exists."""
        holders.add(self.folder, record, image.id[-FOLDER_NAME:], _fields(image.manifest))

    def hold_layers(self, folders: Set[Path], record: Path) -> None:
        """Like `hold`, for the layers of an image that has already lost its name."""
        fields = {"version": holders.LAYERS_FORMAT, "layers": [each.name for each in folders]}
        holders.add(self.folder, record, "layers", fields)

    @contextlib.contextmanager
    def reading(self) -> Iterator[None]:
        """Keep the files of the images that are found in this context until it is left."""
        with contextlib.ExitStack() as stack:
            with contextlib.suppress(OSError):  # There may be no store yet.
                fcntl.flock(stack.enter_context((self.folder / ".fetching").open()), fcntl.LOCK_SH)
            yield

    @contextlib.contextmanager
    def fetching(self) -> Iterator[None]:
        """Protect newly downloaded blobs from garbage collection until the context is left."""
        self.folder.mkdir(mode=0o755, parents=True, exist_ok=True)
        with (self.folder / ".fetching").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_SH)
            yield

    # Damage.

    def is_unusable(self, reference: Reference) -> bool:
        """Return whether the index has this name, but its image is too damaged to be found."""
        name = stored_name(reference)
        return name in map(_name, self._entries()) and self.find(name) is None

    def damaged(self) -> list[str]:
        """Return the names of damaged images, after checking the size of every file in them."""
        suspects = [entry for entry in self._entries() if not self._is_intact(entry)]
        with self.reading():  # Meanwhile, a suspect may have been removed, or stored anew.
            listed = (entry for entry in self._entries() if entry in suspects)
            return [_name(entry) for entry in listed if not self._is_intact(entry)]

    def _is_intact(self, entry: Mapping[str, Any]) -> bool:
        with contextlib.suppress(OSError, InvalidImage):
            image = self._image(descriptors.descriptor(entry), {})
            sealed = filter(self._layers.is_sealed, image.layers)
            blobs = (blob for part in self._parts(image.manifest) for blob in part.blobs)
            if all(map(Path.exists, image.layers)) and all(map(self._is_whole, blobs)):
                return all(map(self._layers.matches_seal, sealed))
        return False

    def has_damaged_index(self) -> bool:
        return self._index_path.exists() and _parse_index(self._index_bytes()) is None

    def recover(self, say: Callable[[str], None]) -> None:
        """Remove what interrupted work has left, and check or remake the layers without a seal."""
        self._remove_unfinished()
        self._layers.reset_root_modes()
        for entry in self._entries():
            with contextlib.suppress(OSError, InvalidImage), self.fetching():  # See `damaged`.
                manifest = descriptors.descriptor(entry)
                folders = [part.folder for part in self._parts(manifest)]
                if not all(each.exists() and self._layers.is_sealed(each) for each in folders):
                    say(f"checking the files of the image {_name(entry)}")
                    self._unpack(manifest, _name(entry), again=False)

    def _has_layers(self, image: Image) -> bool:
        """Tell quickly whether an image can run. A layer without a seal is as good as its blobs."""
        unsealed = {folder for folder in image.layers if not self._layers.is_sealed(folder)}
        parts = self._parts(image.manifest) if unsealed else ()
        blobs = (blob for part in parts if part.folder in unsealed for blob in part.blobs)
        return all(map(Path.exists, image.layers)) and all(map(self._is_whole, blobs))

    def _is_whole(self, blob: Descriptor) -> bool:
        path = self.blob(blob.digest)
        return path.exists() and (path.stat().st_size == blob.size or _digest(path) == blob.digest)

    # Blobs.

    def discard_if_damaged(self, digest: str) -> None:
        """Read a blob, and remove it if it has another digest, so that it is fetched again."""
        with contextlib.suppress(FileNotFoundError):
            if _digest(self.blob(digest)) != digest:
                self.blob(digest).unlink()

    def has_blob(self, digest: str) -> bool:
        return self.blob(digest).exists()

    def blob(self, digest: str) -> Path:
        algorithm, _, value = digest.partition(":")
        if algorithm != "sha256" or not value.isalnum():
            raise InvalidImage(f"unsupported digest {digest}")
        return self.folder / "blobs" / algorithm / value

    @contextlib.contextmanager
    def new_blob(self, digest: str, *, durable: bool = True) -> Iterator[BinaryIO]:
        """Yield a file to write to, which becomes the blob if the block ends without an error.

        Raises InvalidImage if what was written has another digest. Whoever writes many blobs can
        do without `durable`, and sync the file system afterward.
        """
        path = self.blob(digest)
        path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        with durable_files.replacing(path, durable=durable) as file:
            yield file
            file.seek(0)
            found = _digest_of(cast(io.BufferedRandom, file))
            if found != digest:
                raise InvalidImage(f"the blob {digest} has the digest {found}")

    def add_blob(self, content: bytes) -> str:
        digest = descriptors.digest_of(content)
        self.discard_if_damaged(digest)
        if not self.has_blob(digest):
            with self.new_blob(digest) as file:
                file.write(content)
        return digest

    def usage(self) -> tuple[int, int]:
        """Return the bytes and inodes that the whole store uses."""
        return disk_usage.walk(self.folder)

    def _read(self, digest: str) -> bytes:
        content = self.blob(digest).read_bytes()
        if descriptors.digest_of(content) != digest:
            raise InvalidImage(f"the blob {digest} is damaged")
        return content

    # Layers.

    def is_unpacked(self, manifest: Descriptor) -> bool:
        """Return whether all layers of an image are sealed, so that their blobs need no reading."""
        try:
            return all(self._layers.is_sealed(part.folder) for part in self._parts(manifest))
        except OSError, InvalidImage:
            return False

    def _parts(self, descriptor: Descriptor) -> list[image_parts.Part]:
        manifest = descriptors.manifest(self._read(descriptor.digest))
        config = descriptors.image_config(self._read(manifest.config.digest))
        return image_parts.of(manifest, config, self._layers)

    def _unpack(self, manifest: Descriptor, name: str, *, again: bool) -> None:
        is_project = self._image(manifest, {}).config.is_project
        unpacker = image_parts.Unpacker(
            self._layers, self.blob, self.discard_if_damaged, is_project
        )
        unpacker.unpack(self._parts(manifest), lambda: self._relatives(name), again=again)

    def _relatives(self, name: str) -> Iterator[image_parts.Part]:
        """Yield the layers of the latest images of a name's repository, the latest first."""
        prefix = f"{name.partition('@')[0]}@"
        for entry in [it for it in self._entries()[::-1] if _name(it).startswith(prefix)][
            :RELATIVES
        ]:
            with contextlib.suppress(OSError, InvalidImage):
                yield from self._parts(descriptors.descriptor(entry))[::-1]

    # The index.

    def _image(self, descriptor: Descriptor, origins: Mapping[str, Origin]) -> Image:
        content = self._read(descriptor.digest)
        if descriptor.digest not in self._outlines:
            manifest = descriptors.manifest(content)
            size = sum(blob.size for blob in (manifest.config, *manifest.layers))
            self._outlines[descriptor.digest] = manifest.config.digest, size
        image_id, size = self._outlines[descriptor.digest]
        config = descriptors.image_config(self._read(image_id))
        return Image(
            id=image_id,
            names=tuple(origins),
            manifest=descriptor,
            config=config,
            size=size,
            layers=tuple(self._layers.of(config.diff_ids)[::-1]),
            origins=origins,
        )

    def _entries(self) -> list[dict[str, Any]]:
        return _parse_index(self._index_bytes()) or []

    def _index_bytes(self) -> bytes:
        try:
            return self._index_path.read_bytes()
        except FileNotFoundError:
            return b""

    @property
    def _index_path(self) -> Path:
        return self.folder / "index.json"

    @contextlib.contextmanager
    def _editing_index(self, *, collect: bool = False) -> Iterator[list[dict[str, Any]]]:
        """Lock the index and yield its entries for modification; they are written on exit."""
        self.folder.mkdir(mode=0o755, parents=True, exist_ok=True)
        with (self.folder / ".lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            entries = self._entries()
            yield entries
            durable_files.write(self.folder / "oci-layout", LAYOUT, 0o644)
            document = {"schemaVersion": 2, "mediaType": descriptors.INDEX, "manifests": entries}
            durable_files.write(
                self._index_path, f"{json.dumps(document, indent=2)}\n".encode(), 0o644
            )
        if collect:
            self._collect(self._garbage)

    # Garbage.

    def sweep(self, now: float) -> None:
        """Remove what no name, container or recent pull needs."""

        def find() -> set[Path]:
            resumable = {*holders.of_pulls(self.folder / INGEST, now)}
            return {path for path in self._garbage(cautious=True) if path.name not in resumable}

        if find():
            self._collect(find)

    @contextlib.contextmanager
    def _alone(self) -> Iterator[bool]:
        """Yield whether no process is fetching an image. If so, none can begin meanwhile."""
        with (self.folder / ".fetching").open("w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                is_alone = False
            else:
                is_alone = True
            yield is_alone

    def _remove_unfinished(self) -> None:
        with self._alone() as is_alone:
            for path in self.folder.glob("blobs/sha256/.*") if is_alone else ():
                path.unlink(missing_ok=True)
            for path in self.folder.glob("layers/.*") if is_alone else ():
                remove_tree(path)

    def _collect(self, find: Callable[[], Set[Path]]) -> None:
        with self._alone() as is_alone:
            garbage = find() if is_alone else set[Path]()  # The next sweep finds what is left.
            self._layers.unseal(garbage)
            doomed = [*map(set_aside, garbage)]
        # Without the lock, since this can take minutes, and the nodes would wait for it.
        for path in doomed:
            if path.is_dir():
                remove_tree(path)
            else:
                path.unlink(missing_ok=True)

    def _garbage(self, *, cautious: bool = False) -> set[Path]:
        """Return the files and layers that neither a name nor a container needs.

        With `cautious`, there are none while it is unknown what one of the names needs.
        """
        if self.has_damaged_index():
            return set()
        needed = set[str]()
        held = {}
        for holder in holders.of_containers(self.folder):
            if holder.get("version") == holders.LAYERS_FORMAT:
                needed.update(holder["layers"])
            else:
                held[holder.get("digest")] = holder
        for entry in [*self._entries(), *held.values()]:
            try:
                image = self._image(descriptors.descriptor(entry), {})
                blobs = [it.digest for part in self._parts(image.manifest) for it in part.blobs]
            except OSError, InvalidImage:
                if cautious or "record" in entry:
                    return set()  # Any of the layers may be in use.
                continue
            blobs += [image.manifest.digest, image.id, *_indexes(entry)]
            needed.update(digest.removeprefix("sha256:") for digest in blobs)
            needed.update(folder.name for folder in image.layers)
        stored = [*self.folder.glob("blobs/sha256/*"), *self.folder.glob("layers/*")]
        partial_blobs = (self.folder / INGEST).glob("*")
        notes = holders.useless_notes(self.folder, needed)
        return {path for path in stored if path.name not in needed}.union(partial_blobs, notes)


def stored_name(reference: Reference) -> str:
    """Return the name under which the index has an image."""
    # A digest may be that of an index, and says nothing of what the tag beside it means.
    return str(reference.at(reference.digest) if reference.digest else reference)


def _parse_index(index: bytes) -> list[dict[str, Any]] | None:
    """Return the well-formed entries that have a name, or None if the whole index is damaged."""
    try:
        listed = list(json.loads(index)["manifests"])
    except ValueError, LookupError, TypeError:
        return None
    entries = []
    for entry in listed:
        with contextlib.suppress(ValueError, LookupError, TypeError):
            descriptors.descriptor(entry)
            _name(entry)
            entries.append(entry)
    return entries


def _name(entry: Mapping[str, Any]) -> str:
    return str(entry["annotations"][NAME])


def _digest(path: Path) -> str:
    with path.open("rb") as file:
        return _digest_of(file)


def _digest_of(file: io.BufferedIOBase) -> str:
    return f"sha256:{hashlib.file_digest(file, 'sha256').hexdigest()}"


def _indexes(entry: Mapping[str, Any]) -> list[str]:
    return [*filter(None, entry.get("annotations", {}).get(INDEXES, "").split(","))]


def _fields(descriptor: Descriptor) -> dict[str, Any]:
    return {
        "mediaType": descriptor.media_type,
        "digest": descriptor.digest,
        "size": descriptor.size,
    }
