"""Unpacks a layer archive into a directory that overlayfs can stack on lower layers.

An archive marks a deleted file with an entry `.wh.NAME`, and an opaque directory with
`.wh..wh..opq`. Overlayfs needs a character device 0/0 and an extended attribute instead. For a disk
that refuses those, see `layer_deletions`.

Archives are untrusted: nothing is ever written outside the target directory.
"""

import contextlib
import errno
import gzip
import hashlib
import os
import shutil
import stat
import tarfile
import zlib
from collections.abc import Sequence, Set
from compression import zstd
from pathlib import Path
from typing import BinaryIO, Final, cast

from podling.aiokit.files import room
from podling.aiokit.files.file_trees import remove_tree
from podling.aiokit.system import os_errors
from podling.node import layer_deletions, rootless
from podling.node.images.descriptors import InvalidImage
from podling.node.images.overlay import (
    OPAQUE_ATTRIBUTES,
    Overlay,
    Parts,
    is_directory,
    is_opaque,
    is_whiteout,
    listed_deletions,
    resolve,
)

WHITEOUT: Final = ".wh."
OPAQUE: Final = ".wh..wh..opq"
SIZE_LIMIT: Final = 4 << 30
RATIO_LIMIT: Final = 100
"""A layer may unpack to SIZE_LIMIT bytes, or to this many times its archive if that is more."""
ENTRY_SIZE: Final = 4096
"""The bytes that each archive entry counts against the size limit, besides its content."""
HEADER_LIMIT: Final = 4 << 20
"""The most header bytes between the contents of two entries, which `tarfile` holds in memory."""

_GZIP, _ZSTD = b"\x1f\x8b", b"\x28\xb5\x2f\xfd"
DAMAGED = tarfile.TarError, EOFError, RecursionError, gzip.BadGzipFile, zlib.error, zstd.ZstdError
_ATTRIBUTE = "SCHILY.xattr."


def unpack(archive: BinaryIO, folder: Path, below: Sequence[Path], diff_id: str) -> None:
    """Unpack a layer into the empty `folder`, above the layers `below` (the highest first).

    `archive` is a tar file, plain or compressed with gzip or zstd. Raises OSError, and InvalidImage
    if it is malformed, too large, or does not match `diff_id`.
    """
    size, limit = 0, max(SIZE_LIMIT, RATIO_LIMIT * archive.seek(0, os.SEEK_END))
    stream = _Hashing(uncompressed(archive))
    layer = _Layer(folder, below)
    try:
        with tarfile.open(fileobj=cast(BinaryIO, stream), mode="r|") as entries:
            for entry in entries:
                if (size := size + ENTRY_SIZE + abs(entry.size)) > limit:
                    raise InvalidImage(f"the layer {diff_id} unpacks to over {limit >> 20} MiB")
                room.check(folder, entry.size)
                stream.allowed = entry.size + HEADER_LIMIT
                with os_errors.naming("unpack", f"{folder}/{entry.name}"):
                    layer.add(entry, entries)
                stream.allowed = HEADER_LIMIT
                entry.pax_headers = {}  # `tarfile` keeps every entry.
        layer.finish()
        while stream.read(1024 * 1024):
            pass  # what follows the last entry counts for the digest
    except DAMAGED as error:
        raise InvalidImage(f"the layer {diff_id} is damaged: {error}") from None
    if stream.digest() != diff_id:
        raise InvalidImage(f"the layer {diff_id} has the digest {stream.digest()}")


def flatten(layers: Sequence[Path], folder: Path) -> None:
    """Copy the merged view of `layers`, the highest first, into the empty `folder`.

    Owners, setuid bits, special files and unreadable files are left out. Raises OSError.
    """
    waiting, deleted = [(folder, list(layers))], listed_deletions(layers)
    while waiting:
        target, sources = waiting.pop()
        for name, (top, *lower) in _stacked(sources, deleted).items():
            mode = top.lstat().st_mode
            if stat.S_ISDIR(mode):
                (target / name).mkdir()
                waiting.append((target / name, [top, *lower]))
            elif stat.S_ISLNK(mode):
                (target / name).symlink_to(top.readlink())
            elif stat.S_ISREG(mode) and os.access(top, os.R_OK):
                shutil.copyfile(top, target / name).chmod(mode & 0o755 | stat.S_IRUSR)


def _stacked(directories: Sequence[Path], deleted: Set[str]) -> dict[str, list[Path]]:
    """The entries of one directory in all layers that contribute to it, by name."""
    found: dict[str, list[Path]] = {}
    for number, directory in enumerate(directories):
        readable = directory.is_dir() and os.access(directory, os.R_OK | os.X_OK)
        if directory.is_symlink() or not readable:
            break
        for path in directory.iterdir():
            is_deleted = any(f"{above}/{path.name}" in deleted for above in directories[:number])
            if not is_deleted and path.name != layer_deletions.NAME:
                found.setdefault(path.name, []).append(path)
        if is_opaque(directory):
            break
    return found


def uncompressed(archive: BinaryIO) -> BinaryIO:
    """Open a file that may be compressed with gzip or zstd. Reads raise one of `DAMAGED`."""
    archive.seek(0)
    start = archive.read(4)
    archive.seek(0)
    if start == _ZSTD:
        return cast(BinaryIO, zstd.open(archive))
    return cast(BinaryIO, gzip.open(archive)) if start.startswith(_GZIP) else archive


class _Hashing:
    """A stream that computes the digest of the bytes that are read from it.

    It appends zeros that are not hashed, because `tarfile` requires padding that Go's tools omit.
    """

    def __init__(self, source: BinaryIO) -> None:
        self._source = source
        self._digest = hashlib.sha256()
        self._padding = tarfile.BLOCKSIZE
        self.allowed = HEADER_LIMIT
        """The number of archive bytes that may still be read."""

    def read(self, size: int) -> bytes:
        data = self._source.read(size)
        self.allowed -= len(data)
        if self.allowed < 0:
            raise tarfile.ReadError("a tar header or its padding is too long")
        self._digest.update(data)
        if not data:
            data = bytes(min(size, self._padding))
            self._padding -= len(data)
        return data

    def digest(self) -> str:
        return f"sha256:{self._digest.hexdigest()}"


class _Layer:
    """Writes the entries of one layer archive into its directory."""

    def __init__(self, folder: Path, below: Sequence[Path]) -> None:
        self._folder = str(folder)
        self._below = Overlay(below)
        self._folders: dict[str, tuple[int, float]] = {}
        """The mode and time of each directory, which are set last because it may be read-only."""
        self._hidden: set[str] = set()
        """The opaque directories, and the deleted files that have no whiteout."""
        self._needs_list = not (
            layer_deletions.can_hold_whiteouts(self._folder) and _can_be_opaque(self._folder)
        )
        self._root = os.geteuid() == 0

    def add(self, entry: tarfile.TarInfo, archive: tarfile.TarFile) -> None:
        parent, name = self._parent_and_name(entry.name)
        path = os.path.join(parent, name.removeprefix(WHITEOUT))
        if not name:
            return  # As in containerd: `./` has the mode of whatever directory was packed.
        if name == OPAQUE:
            self._hide_below(parent)
        elif not name.startswith(WHITEOUT):
            self._make(path, entry, archive)
        # A whiteout hides only what lower layers have.
        elif is_directory(path):
            self._hide_below(path)
        elif not os.path.lexists(path):
            self._delete(path)

    def finish(self) -> None:
        # Overlayfs ignores that the top of a layer is opaque.
        if self._needs_list and (paths := self._hidden - {self._folder}):
            layer_deletions.write(self._folder, (os.path.relpath(p, self._folder) for p in paths))
        for path in sorted(self._folders, key=len, reverse=True):
            mode, time = self._folders[path]
            os.chmod(path, mode & 0o7777)
            os.utime(path, (time, time))

    def _hide_below(self, directory: str) -> None:
        if not self._needs_list:
            _set_opaque(directory)
        self._hidden.add(directory)

    def _delete(self, path: str) -> None:
        if self._needs_list:
            self._hidden.add(path)
        else:
            layer_deletions.make_whiteout(path)

    def _make_directory(self, path: str) -> bool:
        """Create a directory, and return whether it is new. One that replaces a file is made
        opaque.
        """
        if is_directory(path):
            return False
        replaces = os.path.lexists(path)
        self._remove(path)
        os.mkdir(path, 0o755)
        if replaces:
            self._hide_below(path)
        return True

    def _remove(self, path: str) -> None:
        """Remove whatever an earlier entry of the same archive created at this path."""
        if is_directory(path):
            remove_tree(Path(path))
            # `finish` would follow a link that takes its place.
            for gone in [each for each in self._folders if f"{each}/".startswith(f"{path}/")]:
                del self._folders[gone]
        elif os.path.lexists(path):
            os.unlink(path)

    def _make(self, path: str, entry: tarfile.TarInfo, archive: tarfile.TarFile) -> None:
        if not entry.isdir():
            self._remove(path)
        if entry.isdir():
            self._make_directory(path)
            self._folders[path] = entry.mode, entry.mtime
        elif entry.issym():
            os.symlink(entry.linkname, path)
        elif entry.islnk():
            self._link(path, entry.linkname)
            return  # the other name has its owner and mode already
        elif entry.isreg():
            content = archive.extractfile(entry)
            with open(path, "xb") as file:
                while content is not None and (block := content.read(1024 * 1024)):
                    file.write(block)
        elif not self._create_special_file(path, entry):
            return
        self._apply_owner_and_mode(path, entry)

    def _create_special_file(self, path: str, entry: tarfile.TarInfo) -> bool:
        """Create a FIFO or, as root, a device node. Returns whether it did; devices are not
        needed.
        """
        if entry.isfifo():
            os.mkfifo(path)
            return True
        if not (entry.ischr() or entry.isblk()) or not rootless.is_real_root():
            return False
        if self._needs_list and entry.ischr() and entry.devmajor == entry.devminor == 0:
            self._delete(path)  # Some builders leave whiteouts as they found them.
            return False
        kind = stat.S_IFCHR if entry.ischr() else stat.S_IFBLK
        os.mknod(path, kind | 0o600, os.makedev(entry.devmajor, entry.devminor))
        return True

    def _apply_owner_and_mode(self, path: str, entry: tarfile.TarInfo) -> None:
        if self._root:
            _set_owner(path, entry)
        if entry.isreg() or entry.isdir():
            self._set_attributes(path, entry)  # after the owner, whose change clears capabilities
        if not entry.issym() and not entry.isdir():
            os.chmod(path, entry.mode & 0o7777)  # after the owner, whose change clears setuid
        os.utime(path, (entry.mtime, entry.mtime), follow_symlinks=False)

    def _set_attributes(self, path: str, entry: tarfile.TarInfo) -> None:
        """Set an entry's extended attributes, except those of overlayfs, which could redirect
        files.
        """
        for header, text in entry.pax_headers.items():
            name, value = header.removeprefix(_ATTRIBUTE), text.encode(errors="surrogateescape")
            if header == f"{_ATTRIBUTE}security.capability" and self._root:
                os.setxattr(path, name, value)
            elif header.startswith(f"{_ATTRIBUTE}user.") and not name.startswith("user.overlay."):
                with contextlib.suppress(OSError):  # Not every file system has room for them.
                    os.setxattr(path, name, value)

    def _link(self, path: str, name: str) -> None:
        parent, last = self._parent_and_name(name)
        target = os.path.join(parent, last)
        if not os.path.lexists(target):
            raise InvalidImage(f"hard link target {name} is not in its layer")
        os.link(target, path, follow_symlinks=False)

    def _parent_and_name(self, name: str) -> tuple[str, str]:
        """Return the parent directory of the entry `name`, created if necessary, and its base name.

        Symlinks are followed as in a container, through this layer and those below, and never lead
        outside.
        """
        *parents, last = [part for part in name.split("/") if part not in ("", ".")] or [""]
        if not last:
            return self._folder, ""
        if last.removeprefix(WHITEOUT) in ("", ".", ".."):
            raise InvalidImage(f"invalid entry name in a layer: {name}")
        return self._make_parents(resolve("/".join(parents), self._link_at)), last

    def _link_at(self, parts: Parts) -> str | None:
        """Return the target of the symlink at this path in this layer or a lower one, or None."""
        own = os.path.join(self._folder, *parts)
        path = own if os.path.lexists(own) else self._inherited(parts)
        return os.readlink(path) if path and os.path.islink(path) else None

    def _inherited(self, parts: Parts) -> str | None:
        """Return the lower layers' entry at this path, or None if there is none or this layer hides
        it.
        """
        path = self._folder
        for part in parts:
            path = os.path.join(path, part)
            if is_whiteout(path) or path in self._hidden:
                return None
        return self._below.visible(parts)

    def _make_parents(self, parts: Parts) -> str:
        """Create missing parent directories, copying their attributes from the lower layers."""
        path = self._folder
        for length, part in enumerate(parts, 1):
            path = os.path.join(path, part)
            if not self._make_directory(path):
                continue
            lower = self._inherited(parts[:length])
            if lower is None or not is_directory(lower):
                os.chmod(path, 0o755)  # whatever the umask is
                continue
            status = os.lstat(lower)
            self._folders[path] = status.st_mode, status.st_mtime
            if self._root:
                os.chown(path, status.st_uid, status.st_gid)
        return path


def _set_owner(path: str, entry: tarfile.TarInfo) -> None:
    try:
        os.lchown(path, entry.uid, entry.gid)
    except OSError as error:
        if error.errno != errno.EINVAL:
            raise
        raise InvalidImage(
            f"{entry.name} in a layer belongs to {entry.uid}:{entry.gid}, which is beyond this "
            f"user's subordinate IDs. The image needs {max(entry.uid, entry.gid)} of them: add "
            "ranges with `sudo usermod --add-subuids FIRST-LAST --add-subgids FIRST-LAST $USER`, "
            "then run `podling down` and `podling up`"
        ) from None


def _can_be_opaque(empty_layer: str) -> bool:
    """Try whether the disk has the extended attributes that mark an opaque directory."""
    trial = os.path.join(empty_layer, layer_deletions.NAME)
    os.mkdir(trial)
    try:
        _set_opaque(trial)
    except OSError:
        return False
    finally:
        os.rmdir(trial)
    return True


def _set_opaque(path: str) -> None:
    """Mark a directory as opaque, with the attributes for both root and user namespace mounts."""
    failures = []
    for name in OPAQUE_ATTRIBUTES:
        try:
            os.setxattr(path, name, b"y")
        except OSError as error:
            failures.append(error)
    if len(failures) == 2:
        raise failures[0]
