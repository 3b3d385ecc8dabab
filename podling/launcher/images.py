"""`D/images.yaml`: what an image name stands for on this machine.

    nginx:1.27: [/usr/sbin/nginx, -g, "daemon off;"]
    shop/cart: [/srv/cart/.venv/bin/python, -m, cart]

A mapped image is never pulled: it is a name, with or without a tag, for a command and its
arguments. A container's own `command` replaces it, as it replaces an image's ENTRYPOINT.
"""

import contextlib
from collections.abc import Iterator, Mapping, Sequence

import yaml

from podling.launcher.errors import LauncherError
from podling.launcher.layout import Layout
from podling.launcher.private_files import locked, write_private

Stamp = tuple[int, int]
"""Inode and modification time: both change when the file is replaced."""


class ImageError(LauncherError):
    """The table cannot be read, or has no such image."""


class ImageTable(Mapping[str, Sequence[str]]):
    """The table of one cluster, read again whenever the file has changed.

    Looking into it raises ImageError while the file is damaged.
    """

    def __init__(self, layout: Layout) -> None:
        self._layout = layout
        self._path = layout.images
        self._stamp: Stamp | None = None
        self._images: dict[str, tuple[str, ...]] = {}

    def __getitem__(self, name: str) -> Sequence[str]:
        return self._current()[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._current())

    def __len__(self) -> int:
        return len(self._current())

    def add(self, name: str, command: Sequence[str]) -> None:
        """Add an image, or replace the one of that name; makes the cluster's folder if need be."""
        with self._changing() as images:
            images[name] = tuple(command)

    def remove(self, name: str) -> None:
        """Raises ImageError if there is none of that name."""
        if name not in self:
            raise ImageError(f"no image {name!r}; see: podling image list")
        with self._changing() as images:
            images.pop(name, None)

    @contextlib.contextmanager
    def _changing(self) -> Iterator[dict[str, Sequence[str]]]:
        """The table as it is now, to be changed; written when the block ends."""
        self._layout.create()
        with locked(self._layout.busy("images")):
            self._stamp = None  # a file that was just replaced may look like the one before
            images = dict(self._current())
            yield images
            self._write(images)

    def _current(self) -> Mapping[str, Sequence[str]]:
        try:
            status = self._path.stat()
        except FileNotFoundError:
            return {}
        stamp = (status.st_ino, status.st_mtime_ns)
        if stamp != self._stamp:
            self._images, self._stamp = self._read(), stamp
        return self._images

    def _read(self) -> dict[str, tuple[str, ...]]:
        try:
            content = yaml.safe_load(self._path.read_text()) or {}
            return {str(name): _words(command) for name, command in content.items()}
        except (OSError, ValueError, yaml.YAMLError, AttributeError, TypeError) as error:
            raise ImageError(f"{self._path} is damaged: {error}") from error

    def _write(self, images: Mapping[str, Sequence[str]]) -> None:
        content = {name: list(command) for name, command in sorted(images.items())}
        write_private(self._path, yaml.safe_dump(content), durable=True)


def _words(command: object) -> tuple[str, ...]:
    if not isinstance(command, list) or not command:
        raise TypeError(f"a command is a list of words, not {command!r}")
    return tuple(str(word) for word in command)
