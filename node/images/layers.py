"""From a layer's archive to a folder that overlayfs stacks on those below it.

An archive says that a file of a lower layer is gone by an entry `.wh.NAME`, and that a folder hides
what lower ones have in it by `.wh..wh..opq`; overlayfs wants a character device 0/0 and an extended
attribute. An archive is not trusted: nothing is ever written outside the folder.
"""

import contextlib
import errno
import gzip
import hashlib
import os
import shutil
import stat
import sys
import tarfile
import zlib
from collections.abc import Sequence
from pathlib import Path
from typing import BinaryIO, Final, cast

from podling.aiokit.file_trees import remove_tree
from podling.node.images.descriptors import InvalidImage
from podling.node.images.overlay import (
    OPAQUE_ATTRIBUTES,
    Overlay,
    Parts,
    is_directory,
    is_whiteout,
    resolve,
)

if sys.version_info >= (3, 14):
    from compression import zstd
else:
    from backports import zstd

WHITEOUT: Final = ".wh."
OPAQUE: Final = ".wh..wh..opq"
SIZE_LIMIT: Final = 4 << 30
RATIO_LIMIT: Final = 100
"""A layer may unpack to SIZE_LIMIT bytes, or to this many times its archive if that is more."""
ENTRY_SIZE: Final = 4096
"""Bytes that an entry counts for besides its content."""
HEADER_LIMIT: Final = 4 << 20
"""Bytes between the contents of two entries, which `tarfile` holds in memory."""
FREE_BYTES, FREE_INODES = 256 << 20, 4000
"""What images leave of their disk: more than the default thresholds of eviction."""

_GZIP, _ZSTD = b"\x1f\x8b", b"\x28\xb5\x2f\xfd"
DAMAGED = tarfile.TarError, EOFError, RecursionError, gzip.BadGzipFile, zlib.error, zstd.ZstdError
_ATTRIBUTE = "SCHILY.xattr."


def unpack(archive: BinaryIO, folder: Path, below: Sequence[Path], diff_id: str) -> None:
    """Fill the empty `folder` with a layer that lies over the folders `below`, the highest first.

    `archive` is a tar file, plain or compressed by gzip or zstd. Raises InvalidImage, also if its
    content is too large or has another digest than `diff_id`, and OSError.
    """
    size, limit = 0, max(SIZE_LIMIT, RATIO_LIMIT * archive.seek(0, os.SEEK_END))
    stream = _Hashing(uncompressed(archive))
    layer = _Layer(folder, below)
    try:
        with tarfile.open(fileobj=cast(BinaryIO, stream), mode="r|") as entries:
            for entry in entries:
                if (size := size + ENTRY_SIZE + abs(entry.size)) > limit:
                    raise InvalidImage(f"the layer {diff_id} unpacks to over {limit >> 20} MiB")
                check_room(folder, entry.size)
                stream.allowed = entry.size + HEADER_LIMIT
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


def check_room(folder: Path, size: int) -> None:
    """Raises OSError if a file of `size` bytes would leave too little of the disk."""
    disk = os.statvfs(folder)
    few_inodes = disk.f_files and disk.f_favail < FREE_INODES
    if few_inodes or disk.f_bavail * disk.f_frsize - size < FREE_BYTES:
        reserve = f"{FREE_BYTES >> 20} MiB and {FREE_INODES} inodes are kept free"
        raise OSError(errno.ENOSPC, f"no space left on device for the image ({reserve})")


def flatten(layers: Sequence[Path], folder: Path) -> None:
    """Copy what an overlay of `layers`, the highest first, would show into the empty `folder`.

    Without owners, setuid bits, special files and what this user may not read. Raises OSError.
    """
    waiting = [(folder, list(layers))]
    while waiting:
        target, sources = waiting.pop()
        for name, (top, *lower) in _stacked(sources).items():
            mode = top.lstat().st_mode
            if stat.S_ISDIR(mode):
                (target / name).mkdir()
                waiting.append((target / name, [top, *lower]))
            elif stat.S_ISLNK(mode):
                (target / name).symlink_to(top.readlink())
            elif stat.S_ISREG(mode) and os.access(top, os.R_OK):
                shutil.copyfile(top, target / name).chmod(mode & 0o755 | stat.S_IRUSR)


def _stacked(directories: Sequence[Path]) -> dict[str, list[Path]]:
    """The entries of one directory in all layers that contribute to it, by name."""
    found: dict[str, list[Path]] = {}
    for directory in directories:
        readable = directory.is_dir() and os.access(directory, os.R_OK | os.X_OK)
        if directory.is_symlink() or not readable:
            break
        for path in directory.iterdir():
            found.setdefault(path.name, []).append(path)
        if any(name in OPAQUE_ATTRIBUTES for name in os.listxattr(directory)):
            break
    return found


def uncompressed(archive: BinaryIO) -> BinaryIO:
    """The content of a file that may be compressed by gzip or zstd; reading raises `DAMAGED`."""
    archive.seek(0)
    start = archive.read(4)
    archive.seek(0)
    if start == _ZSTD:
        return cast(BinaryIO, zstd.open(archive))
    return cast(BinaryIO, gzip.open(archive)) if start.startswith(_GZIP) else archive


class _Hashing:
    """A stream that knows the digest of what was read from it.

    It ends with zeros that are not hashed: `tarfile` insists on padding that Go's tools leave out.
    """

    def __init__(self, source: BinaryIO) -> None:
        self._source = source
        self._digest = hashlib.sha256()
        self._padding = tarfile.BLOCKSIZE
        self.allowed = HEADER_LIMIT
        """Bytes that may still be read."""

    def read(self, size: int) -> bytes:
        data = self._source.read(size)
        self.allowed -= len(data)
        if self.allowed < 0:
            raise tarfile.ReadError("a header or its padding is too long")
        self._digest.update(data)
        if not data:
            data = bytes(min(size, self._padding))
            self._padding -= len(data)
        return data

    def digest(self) -> str:
        return f"sha256:{self._digest.hexdigest()}"


class _Layer:
    """One folder that is being filled."""

    def __init__(self, folder: Path, below: Sequence[Path]) -> None:
        self._folder = str(folder)
        self._below = Overlay(below)
        self._folders: dict[str, tuple[int, float]] = {}
        """Modes and times, set last: a folder may be read-only."""
        self._opaque: set[str] = set()
        self._root = os.geteuid() == 0

    def add(self, entry: tarfile.TarInfo, archive: tarfile.TarFile) -> None:
        parent, name = self._place(entry.name)
        path = os.path.join(parent, name.removeprefix(WHITEOUT))
        if not name:
            self._folders[self._folder] = entry.mode, entry.mtime
        elif name == OPAQUE:
            self._hide_below(parent)
        elif not name.startswith(WHITEOUT):
            self._make(path, entry, archive)
        # A whiteout hides only what lower layers have.
        elif is_directory(path):
            self._hide_below(path)
        elif not os.path.lexists(path):
            os.mknod(path, stat.S_IFCHR, os.makedev(0, 0))

    def finish(self) -> None:
        for path in sorted(self._folders, key=len, reverse=True):
            mode, time = self._folders[path]
            os.chmod(path, mode & 0o7777)
            os.utime(path, (time, time))

    def _hide_below(self, directory: str) -> None:
        _set_opaque(directory)
        self._opaque.add(directory)

    def _make_directory(self, path: str) -> bool:
        """Whether it is new. One that replaces another entry hides what lower layers have in it."""
        if is_directory(path):
            return False
        replaces = os.path.lexists(path)
        self._remove(path)
        os.mkdir(path, 0o755)
        if replaces:
            self._hide_below(path)
        return True

    def _remove(self, path: str) -> None:
        """Whatever an earlier entry of the same archive put there."""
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
        elif not self._special(path, entry):
            return
        self._own(path, entry)

    def _special(self, path: str, entry: tarfile.TarInfo) -> bool:
        """A FIFO or a device; without root there are no devices, and none is needed."""
        if entry.isfifo():
            os.mkfifo(path)
            return True
        if not (entry.ischr() or entry.isblk()) or not self._root:
            return False
        kind = stat.S_IFCHR if entry.ischr() else stat.S_IFBLK
        os.mknod(path, kind | 0o600, os.makedev(entry.devmajor, entry.devminor))
        return True

    def _own(self, path: str, entry: tarfile.TarInfo) -> None:
        if self._root:
            os.lchown(path, entry.uid, entry.gid)
        if entry.isreg() or entry.isdir():
            self._set_attributes(path, entry)  # after the owner, whose change clears capabilities
        if not entry.issym() and not entry.isdir():
            os.chmod(path, entry.mode & 0o7777)  # after the owner, whose change clears setuid
        os.utime(path, (entry.mtime, entry.mtime), follow_symlinks=False)

    def _set_attributes(self, path: str, entry: tarfile.TarInfo) -> None:
        """Never those of overlayfs, with which a layer could redirect to other files."""
        for header, text in entry.pax_headers.items():
            name, value = header.removeprefix(_ATTRIBUTE), text.encode(errors="surrogateescape")
            if header == f"{_ATTRIBUTE}security.capability" and self._root:
                os.setxattr(path, name, value)
            elif header.startswith(f"{_ATTRIBUTE}user.") and not name.startswith("user.overlay."):
                with contextlib.suppress(OSError):  # Not every file system has room for them.
                    os.setxattr(path, name, value)

    def _link(self, path: str, name: str) -> None:
        parent, last = self._place(name)
        target = os.path.join(parent, last)
        if not os.path.lexists(target):
            raise InvalidImage(f"a hard link to {name}, which is not in its layer")
        os.link(target, path, follow_symlinks=False)

    def _place(self, name: str) -> tuple[str, str]:
        """The folder of this layer, made if need be, that the entry `name` lies in; and its name.

        Links on the way are followed as a container would, here and in the layers below, and never
        lead outside.
        """
        *parents, last = [part for part in name.split("/") if part not in ("", ".")] or [""]
        if not last:
            return self._folder, ""
        if last.removeprefix(WHITEOUT) in ("", ".", ".."):
            raise InvalidImage(f"an entry called {name}")
        return self._make_way(resolve("/".join(parents), self._link_at)), last

    def _link_at(self, parts: Parts) -> str | None:
        """Where the link at this path leads, in this layer or else in those below."""
        own = os.path.join(self._folder, *parts)
        path = own if os.path.lexists(own) else self._inherited(parts)
        return os.readlink(path) if path and os.path.islink(path) else None

    def _inherited(self, parts: Parts) -> str | None:
        """What the lower layers have at this path, unless this one hides it."""
        path = self._folder
        for part in parts:
            path = os.path.join(path, part)
            if is_whiteout(path) or path in self._opaque:
                return None
        return self._below.visible(parts)

    def _make_way(self, parts: Parts) -> str:
        """Folders that no entry of this layer made look like those below."""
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


def _set_opaque(path: str) -> None:
    """By the name that root's mounts read and the one that those of a user namespace read."""
    failures = []
    for name in OPAQUE_ATTRIBUTES:
        try:
            os.setxattr(path, name, b"y")
        except OSError as error:
            failures.append(error)
    if len(failures) == 2:
        raise failures[0]
