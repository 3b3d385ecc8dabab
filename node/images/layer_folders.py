"""The unpacked layers of an image store.

    layers/<name>/    a layer, ready for overlayfs
    seals/<name>      the fingerprint of the names and sizes in it

A seal is written once the layer is on disk, and removed before the layer is. So a layer without one
may be incomplete: a power cut has interrupted the work on it, or it is from an earlier release,
which synced nothing. Such a layer is compared with its archive before it is sealed.
"""

import contextlib
import errno
import hashlib
import os
import stat
import tempfile
from collections.abc import Callable, Sequence, Set
from pathlib import Path
from typing import Final

from podling.aiokit.files import durable_files, file_trees
from podling.aiokit.system import ids
from podling.node import layer_deletions
from podling.node.images import descriptors

FOLDER_NAME: Final = 16
"""The length of the chain ID prefix that names a layer's directory. It is short because the options
of an overlay mount are limited to 4 KiB.
"""
SEAL_FORMAT: Final = 1
ROOT_MODE: Final = 0o755
"""The mode of each layer's directory, and so of `/` in a container."""


class LayerFolders:
    """Creates, checks and removes the layers of the store in `store`. All methods block."""

    def __init__(self, store: Path) -> None:
        self._layers = store / "layers"
        self._seals = store / "seals"

    def of(self, diff_ids: Sequence[str]) -> list[Path]:
        """Return the directories of an image's layers, the lowest first."""
        return [
            self._layers / chain_id.removeprefix("sha256:")[:FOLDER_NAME]
            for chain_id in descriptors.chain_ids(diff_ids)
        ]

    def is_sealed(self, folder: Path) -> bool:
        return (self._seals / folder.name).exists()

    def matches_seal(self, folder: Path) -> bool:
        """Return whether a layer has the files and sizes that it was sealed with."""
        try:
            return (self._seals / folder.name).read_bytes() == _seal(folder)
        except OSError:
            return False

    def make(
        self,
        folder: Path,
        unpack: Callable[[Path], None],
        finish: Callable[[Path], None] | None = None,
        *,
        trusts_seal: bool = False,
    ) -> None:
        """Have `unpack` and `finish` fill a new directory, which becomes the sealed layer `folder`.

        A layer that is there with the same content stays, because containers may be using it. With
        `trusts_seal`, so does any that another process has sealed meanwhile.
        """
        # Closed to other users: layers hold setuid programs and devices.
        self._layers.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._seals.mkdir(mode=0o755, exist_ok=True)
        new = Path(tempfile.mkdtemp(prefix=".new-", dir=self._layers))
        try:
            new.chmod(ROOT_MODE)
            unpack(new)
            if finish:
                finish(new)
            if trusts_seal and self.matches_seal(folder):
                return
            seal = _seal(new)
            # Earlier releases listed no opaque directories. Their layer may be in use, so mend it.
            if layer_deletions.are_listed(new):
                with contextlib.suppress(OSError):
                    os.link(new / layer_deletions.NAME, folder / layer_deletions.NAME)
            if folder.exists() and _fingerprint(folder, read=True) != _fingerprint(new, read=True):
                self._remove(folder)
            # Before the rename, so that a layer that has its name is complete.
            durable_files.sync_file_system(self._layers)
            try:
                if not folder.exists():
                    new.rename(folder)
            except OSError:
                if not folder.exists():  # Otherwise another process was faster.
                    raise
            durable_files.sync_folder(self._layers)
            durable_files.write(self._seals / folder.name, seal, 0o644)
        finally:
            file_trees.remove_tree(new)

    def reset_root_modes(self) -> None:
        """Repair the layers to which earlier releases gave the mode of their archive's `./`."""
        for folder in self._layers.glob("[!.]*"):
            with contextlib.suppress(OSError):  # Another process may be removing it.
                if stat.S_IMODE(folder.stat().st_mode) != ROOT_MODE:
                    folder.chmod(ROOT_MODE)

    def collect(self, kept: Set[Path]) -> None:
        """Remove all other layers. No process may be making one."""
        for path in self._layers.glob("[!.]*"):
            if path not in kept:
                self._remove(path)

    def unseal(self, folders: Set[Path]) -> None:
        """Remove the seals of layers that are about to be removed."""
        sealed = [*filter(self.is_sealed, folders)]
        for folder in sealed:
            (self._seals / folder.name).unlink(missing_ok=True)
        if sealed:
            durable_files.sync_folder(self._seals)

    def _remove(self, folder: Path) -> None:
        self.unseal({folder})
        file_trees.remove_tree(set_aside(folder))


def set_aside(path: Path) -> Path:
    """Rename what is to be removed, so that no half of it is ever taken for the whole."""
    if path.name.startswith("."):
        return path
    doomed = path.with_name(f".old-{ids.random_word(FOLDER_NAME)}")
    try:
        path.rename(doomed)
    except OSError as error:
        # The disk may be full, or the store may have come with the image of a container.
        if error.errno not in (errno.ENOENT, errno.ENOSPC, errno.EDQUOT, errno.EXDEV):
            raise
        if path.is_dir():
            file_trees.remove_tree(path)
        else:
            path.unlink(missing_ok=True)
    return doomed


def _seal(folder: Path) -> bytes:
    return f"{SEAL_FORMAT} {_fingerprint(folder, read=False):x}\n".encode()


def _fingerprint(folder: Path, *, read: bool) -> int:
    """Hash the names, types and sizes in a tree, and with `read` the contents, in any order."""
    total = 0
    for parent, name, is_directory in file_trees.walk(folder):
        status = os.lstat(name, dir_fd=parent)
        facts = stat.S_IFMT(status.st_mode), 0 if is_directory else status.st_size
        digest = hashlib.sha256(os.fsencode(f"{name}\0{facts}"))
        if read and stat.S_ISREG(status.st_mode):
            # Without root, a file such as /etc/shadow may be closed even to its owner.
            with (
                contextlib.suppress(PermissionError),
                open(os.open(name, os.O_RDONLY, dir_fd=parent), "rb") as file,
            ):
                digest.update(hashlib.file_digest(file, "sha256").digest())
        total = (total + int.from_bytes(digest.digest())) % (1 << 256)
    return total
