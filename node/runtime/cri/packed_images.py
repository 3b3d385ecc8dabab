"""Finds the packed projects in a node's store, and checks that the node can run them.

Only the reserved name makes an image a packed project. A registry's image with the same label runs
in its own files, like any other.
"""

import asyncio
import contextlib
import os
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from podling.node.images import descriptors, packed_dates, packed_names
from podling.node.images.image_policy import ImagePolicy
from podling.node.images.image_store import Image, ImageStore
from podling.node.images.mapped_images import MappedImage
from podling.node.runtime import interpreters
from podling.node.runtime.cri.cri_errors import CriError
from podling.node.runtime.packed_label import APP, Label, Python

ARRIVAL: Final = 30.0
"""Seconds for which a pull waits, since the machine's agent may be fetching the image."""
_POLL: Final = 0.05


@dataclass(frozen=True, slots=True)
class PackedImage:
    """A packed project that this node can run."""

    stored: Image
    settings: MappedImage
    project: Path
    """The project's files in the store."""
    environments: dict[str, Path]
    """The files in the store of each environment, by its place in the project."""
    python: Python | None
    interpreter: str
    """This machine's program for `python`."""
    search_path: str
    """The PATH of containers that run on the node's files."""


class PackedImages:
    """The packed projects of a node. All methods raise CriError."""

    def __init__(self, store: ImageStore, policy: ImagePolicy, search_path: str) -> None:
        self._store = store
        self._policy = policy
        self._search_path = search_path

    def find(self, name: str) -> Image | None:
        """Return the stored image, unless it is absent or the image policy refuses it."""
        image = self._store.find(name) if self._policy.is_local(name) else None
        # What was pulled is never pinned.
        is_packed = image and image.pinned and name.endswith(f"@{image.manifest.digest}")
        return image if is_packed else None

    async def wait_for(self, name: str, seconds: float = ARRIVAL) -> Image:
        """Take the place of a pull."""
        if self._policy.is_local(name) and "@" in name:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(seconds):
                    while not self.find(name):  # noqa: ASYNC110 - another process stores it
                        await asyncio.sleep(_POLL)
        return self._require(name)

    def open(self, name: str) -> PackedImage:
        """Return what a new container needs."""
        image = self._require(name, "ErrImagePull: ")
        config = image.config
        try:
            label = Label.of(self._store.blob(image.id).read_bytes())
            if label.platform != (own := descriptors.own_platform()):
                raise ValueError(f"it was packed on {label.platform}, and this machine is {own}")
            return PackedImage(
                image,
                MappedImage(
                    config.entrypoint, config.user, label.paths, project=APP, env=config.environment
                ),
                _directory(image.layers[0], ""),
                {place: _directory(image.layers[-1], place) for place in label.environments},
                label.python,
                self._interpreter(label.python) if label.python else "",
                self._search_path,
            )
        except (OSError, ValueError) as error:
            text = f'ErrImagePull: the packed project "{name}" cannot run here: {error}'
            raise CriError("failed_precondition", text) from None

    async def renew_dates(self, names: Iterable[str]) -> None:
        """Make the files of the packed projects among these images the newest of their project."""
        for image in filter(None, map(self.find, filter(packed_names.is_packed, names))):
            with contextlib.suppress(OSError):  # Old dates are no reason not to run.
                await asyncio.get_running_loop().run_in_executor(
                    None, packed_dates.renew, image, self._store.images()
                )

    def hold(self, image: PackedImage, record: Path) -> None:
        """Keep the layers while the file `record` exists, even if the name is already gone."""
        self._store.hold(image.stored, record)

    def _require(self, name: str, prefix: str = "") -> Image:
        if image := self.find(name):
            return image
        if not self._policy.is_local(name):
            problem = (
                "is refused by the image policy: it runs on the node's files, which takes a rule "
                "with `local: true`"
            )
        elif "@" not in name:
            problem = "lacks its digest; use the whole name that `podling image pack` prints"
        else:
            problem = "has not reached this machine yet; see: podling image list"
        raise CriError("not_found", f'{prefix}the packed project "{name}" {problem}')

    def _interpreter(self, python: Python) -> str:
        folders = interpreters.folders(self._search_path)
        for path in (python.path, *(f"{folder}/{python.name}" for folder in folders)):
            program = Path(os.path.realpath(path))
            if os.path.isabs(path) and interpreters.is_python(program, python.name):
                return str(program)
        raise ValueError(
            f"its virtual environment needs {python.name}, which is neither at {python.path} nor "
            "on the node's PATH; install it, or pack an environment of this machine's Python"
        )


def _directory(layer: Path, place: str) -> Path:
    """Return a directory of the project in a layer. A link there could lead to the node's files."""
    path = layer.resolve() / APP.lstrip("/") / place
    if not path.is_dir() or path.resolve() != path:
        raise ValueError(f"it has no directory {APP}/{place}")
    return path
