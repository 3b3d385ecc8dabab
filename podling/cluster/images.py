"""Reads and writes `images.yaml`, which maps image names to programs of this machine.

    nginx:1.27: [/usr/sbin/nginx, -g, "daemon off;"]
    shop/cart: [/srv/cart/.venv/bin/python, -m, cart]

A mapped image is never pulled: it is a name, with or without a tag, for a command and its
arguments. A container's own `command` replaces it, as it replaces an image's ENTRYPOINT.

That is version 1, which is written as long as it suffices. Version 2 has users and paths:

    version: 2
    images:
      controller:
        command: [/src/operator/bin/manager]
        user: "65532:65532"
        paths: {/manager: [/src/operator/bin/manager]}

Version 3 adds `project`, `venv` and `env`. With one of the first two, `command` is optional.
Version 4 adds `writable`.
"""

import contextlib
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import yaml
from msgspec import Struct

from podling.aiokit.files import input_files
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.private_files import locked, write_private
from podling.kube.encoding import config_fields, config_files
from podling.node.images.mapped_images import MappedImage

VERSION = 4

Stamp = tuple[int, int]
"""A file's inode and modification time, which both change when it is replaced."""


class ImageError(LauncherError):
    """The table cannot be read, or has no such image."""


class ImageTable(Mapping[str, MappedImage]):
    """The mapped images of one cluster. The file is read again whenever it has changed.

    Lookups raise ImageError while the file is damaged.
    """

    def __init__(self, layout: Layout) -> None:
        self._layout = layout
        self._path = layout.images
        self._stamp: Stamp | None = None
        self._images: dict[str, MappedImage] = {}

    def __getitem__(self, name: str) -> MappedImage:
        return self._current()[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._current())

    def __len__(self) -> int:
        return len(self._current())

    def add(self, name: str, command: Sequence[str]) -> None:
        """Add or replace a mapped image. This creates the cluster's directory if necessary."""
        with self._changing() as images:
            images[name] = command if isinstance(command, MappedImage) else MappedImage(command)
        drop_mapped_copies(self._layout)

    def remove(self, name: str) -> None:
        """Remove a mapped image. Raises ImageError if there is none of that name."""
        if name not in self:
            raise ImageError(f"no image {name!r}; see: podling image list")
        with self._changing() as images:
            images.pop(name, None)

    @contextlib.contextmanager
    def _changing(self) -> Iterator[dict[str, MappedImage]]:
        """Yield the current table under a lock, and write it back when the block ends."""
        self._layout.create()
        with locked(self._layout.busy("images")):
            self._stamp = None  # a file that was just replaced may look like the one before
            images = dict(self._current())
            yield images
            self._write(images)

    def _current(self) -> Mapping[str, MappedImage]:
        try:
            status = self._path.stat()
        except FileNotFoundError:
            return {}
        stamp = (status.st_ino, status.st_mtime_ns)
        if stamp != self._stamp:
            self._images, self._stamp = self._read(), stamp
        return self._images

    def _read(self) -> dict[str, MappedImage]:
        try:
            content = config_files.parse(input_files.read(self._path), config_files.as_typed)
            return _parse(content or {})
        except (OSError, ValueError) as error:
            raise ImageError(f"{self._path} is damaged: {error}") from error

    def _write(self, images: Mapping[str, MappedImage]) -> None:
        content: dict[str, object] = {name: list(image) for name, image in images.items()}
        if (version := max(map(_needed_version, images.values()), default=1)) > 1:
            entries = {name: _entry(image) for name, image in images.items()}
            content = {"version": version, "images": entries}
        write_private(self._path, yaml.safe_dump(content), durable=True)


def drop_mapped_copies(layout: Layout) -> None:
    """Remove the images from other machines that would take precedence over a mapping here."""
    if not layout.roster.exists():
        return
    from podling.node.images import packed_names, shared_store
    from podling.node.runtime.cri import images

    store, table = (
        shared_store.SharedStore(layout.image_store),
        images.ImageTable(ImageTable(layout)),
    )
    if displaced := [
        (name, held)
        for name, held in store.held().items()
        if held.mark == shared_store.COPY
        and not packed_names.is_reserved(name)
        and table.mapped(name)
    ]:
        # The nodes sweep the files, which a command outside the user namespace cannot remove.
        store.drop(displaced, collect=False)


def _needed_version(image: MappedImage) -> int:
    if image.project or image.venv or image.env:
        return 4 if image.writable else 3
    return 2 if image.user or image.paths else 1


def _entry(image: MappedImage) -> dict[str, object]:
    paths = {path: list(command) for path, command in image.paths.items()}
    entry = {
        "command": list(image),
        "user": image.user,
        "paths": paths,
        "project": image.project,
        "venv": image.venv,
        "env": image.env,
        "writable": image.writable,
    }
    return {key: value for key, value in entry.items() if value}


class _Entry(Struct, forbid_unknown_fields=True):
    command: list[str] = []
    user: str = ""
    paths: dict[str, list[str]] = {}
    project: str = ""
    venv: str = ""
    env: dict[str, str] = {}
    writable: str = "false"  # Every value is read as it was typed.


def _parse(content: Any) -> dict[str, MappedImage]:
    """Build the table from the file's content. Raises ValueError, which names the key."""
    entries = config_fields.convert(content, dict[str, Any])
    # In version 1, `version` is the name of an image like any other.
    if isinstance(entries.get("version", []), list):
        entries = {name: {"command": command} for name, command in entries.items()}
    elif str(entries["version"]) in ("2", "3", "4"):
        entries = config_fields.convert(entries.get("images") or {}, dict[str, Any], "images")
    else:
        raise ValueError(f"it has version {entries['version']}, and this Podling knows {VERSION}")
    return {name: _image(name, entry) for name, entry in entries.items()}


def _image(name: str, fields: Any) -> MappedImage:
    entry = config_fields.convert(fields, _Entry, name)
    if not (entry.command or entry.project or entry.venv):
        raise ValueError(f"{name}: the command is empty")
    writable = config_files.without_numbers(entry.writable)
    if not isinstance(writable, bool):
        raise ValueError(f"{name}: writable must be true or false")
    try:
        return MappedImage(
            entry.command,
            entry.user,
            entry.paths,
            project=entry.project,
            venv=entry.venv,
            env=entry.env,
            writable=writable,
        )
    except ValueError as error:
        raise ValueError(f"{name}: {error}") from None
