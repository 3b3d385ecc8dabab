"""Unpacks a layer of packed code, with hard links to the files that earlier layers have too.

Every layer is a whole tree, so neither the cost of an edit nor the start of a pod depends on the
number of edits before it, and any earlier layer can be removed.

The pieces are untrusted. An entry can lie only in a directory that was made here, and never
replaces another. So no link is followed, and each file comes from exactly one bundle.
"""

import contextlib
import os
import stat
from collections.abc import Callable, Iterator, Mapping, Sequence
from compression import zstd
from pathlib import Path
from typing import Final

from podling.aiokit.files import room
from podling.node.images import bytecode, descriptors, layers, packed_format
from podling.node.images.descriptors import Descriptor, InvalidImage
from podling.node.images.packed_format import HEADER_BYTES, PIECE_BYTES, Bundle, Item, Layer

_PIECE_MAX: Final = PIECE_BYTES + HEADER_BYTES
_COMPARED_MAX: Final = 1 << 20
"""The largest file of a changed bundle that is compared with the one in an earlier layer."""
_ODD_PARTS: Final = frozenset((b"", b".", b".."))
_CREATE: Final = os.O_WRONLY | os.O_CREAT | os.O_EXCL


def unpack(
    layer: Layer, blob: Callable[[str], Path], earlier: Mapping[Path, Layer], folder: Path
) -> None:
    """Fill the empty `folder`. `earlier` has intact layers, by their directories.

    Raises InvalidImage and OSError. A piece that does not match its digest is removed.
    """
    bases = {os.fsencode(path.resolve()) + b"/": each for path, each in earlier.items()}
    known = {bundle[0].digest: (base, bundle) for base in bases for bundle in bases[base].bundles}
    tree = _Tree(folder, layer.python, [*bases])
    try:
        for bundle in layer.bundles:
            base, other = known.get(bundle[0].digest, (b"", ()))
            is_same = [each.digest for each in bundle] == [each.digest for each in other]
            if not (is_same and tree.link(_header(blob(bundle[0].digest), tree.count), base)):
                tree.extract(_Contents(_plain(bundle, blob, tree.count)))
        tree.finish()
    except (ValueError, OverflowError, zstd.ZstdError) as error:
        raise InvalidImage(f"the layer {layer.diff_id} is not valid: {error}") from None


def _header(piece: Path, count: Callable[[int], None]) -> list[Item] | None:
    """Read no more than the list of a bundle that was checked for an earlier layer."""
    with (
        contextlib.suppress(OSError, EOFError, zstd.ZstdError, InvalidImage),
        zstd.open(piece) as file,
    ):
        if (length := int.from_bytes(file.read(4))) <= HEADER_BYTES:
            count(length)
            return packed_format.items(file.read(length))
    return None


def _plain(
    bundle: Bundle, blob: Callable[[str], Path], count: Callable[[int], None]
) -> Iterator[bytes]:
    for piece in bundle:
        compressed = _checked(piece, blob(piece.digest))
        frame = zstd.ZstdDecompressor()
        plain = frame.decompress(compressed, _PIECE_MAX)
        if not frame.eof or frame.unused_data:
            raise InvalidImage("a piece is not one frame of the allowed size")
        count(max(len(compressed), len(plain)))
        yield plain


def _checked(piece: Descriptor, path: Path) -> bytes:
    if path.stat().st_size > _PIECE_MAX:
        raise InvalidImage("a piece is too large")
    if descriptors.digest_of(content := path.read_bytes()) != piece.digest:
        path.unlink(missing_ok=True)
        raise InvalidImage(f"the blob {piece.digest} is damaged")
    return content


class _Contents:
    """The bytes of a bundle."""

    def __init__(self, pieces: Iterator[bytes]) -> None:
        self._pieces = pieces
        self._rest = memoryview(b"")

    def items(self) -> list[Item]:
        if (length := int.from_bytes(b"".join(self.take(4)))) > HEADER_BYTES:
            raise InvalidImage("a list of files is too long")
        return packed_format.items(b"".join(self.take(length)))

    def take(self, size: int) -> Iterator[memoryview]:
        if size < 0:
            raise InvalidImage("a file has a negative size")
        while size:
            self._rest = self._rest or memoryview(next(self._pieces, b""))
            if not self._rest:
                raise InvalidImage("a bundle ends too early")
            block, self._rest = self._rest[:size], self._rest[size:]
            size -= len(block)
            yield block

    def check_end(self) -> None:
        if self._rest or next(self._pieces, None) is not None:
            raise InvalidImage("a bundle has more bytes than its files")


class _Tree:
    """Writes the entries of one layer. Paths are bytes, and those of layers end with a slash."""

    def __init__(self, folder: Path, python: str, bases: Sequence[bytes]) -> None:
        self._folder = folder
        self._top = os.fsencode(folder.absolute()) + b"/"
        self._python = python
        self._bases = bases
        self._directories: dict[bytes, Item | None] = {b"": None}
        """Those that were made, with the entries that give them a mode and a time."""
        self._size = 0
        self._compiled = bytecode.Modules(python)

    def count(self, size: int) -> None:
        self._size += size
        if self._size > layers.SIZE_LIMIT:
            raise InvalidImage(f"it unpacks to over {layers.SIZE_LIMIT >> 20} MiB")

    def link(self, items: Sequence[Item] | None, base: bytes) -> bool:
        """Take a bundle from a layer that has it. Returns whether that was possible."""
        if items is None:
            return False
        room.check(self._folder, len(items) * layers.ENTRY_SIZE)
        files: list[bytes] = []
        try:
            for item in items:
                if item.size is not None:
                    self._prepare(item.name)
                    os.link(base + item.name, self._top + item.name, follow_symlinks=False)
                    files.append(item.name)
        except OSError:  # A file may have too many links, or the disk may have none.
            for name in files:
                os.unlink(self._top + name)
            return False
        self.count(sum(item.size or 0 for item in items))
        for name in files:
            self._compiled.share(base + name, self._top + name)
        for item in items:
            if item.size is None:
                self._add_other(item)
        return True

    def extract(self, contents: _Contents) -> None:
        for item in contents.items():
            room.check(self._folder, item.size or 0)
            if item.size is None:
                self._add_other(item)
            else:
                self._add_file(item, contents.take(item.size))
        contents.check_end()

    def finish(self) -> None:
        self._compiled.compile()
        # Last and from the bottom, because a directory may be read-only.
        for name, item in reversed(self._directories.items()):
            if item:
                os.utime(self._top + name, (item.time, item.time))
                os.chmod(self._top + name, item.mode & 0o3777)

    def _add_other(self, item: Item) -> None:
        self._prepare(item.name)
        path = self._top + item.name
        if item.target:
            os.symlink(item.target, path)
            os.utime(path, (item.time, item.time), follow_symlinks=False)
            return
        if item.name not in self._directories:
            os.mkdir(path, 0o700)
        self._directories[item.name] = item

    def _add_file(self, item: Item, blocks: Iterator[memoryview | bytes]) -> None:
        self._prepare(item.name)
        path = self._top + item.name
        if self._python and (item.size or 0) <= _COMPARED_MAX:
            content = b"".join(blocks)
            if any(self._link_if_equal(base + item.name, item, content) for base in self._bases):
                return
            blocks = iter([content])
        with open(os.open(path, _CREATE, 0o600), "wb") as file:
            file.writelines(blocks)
            os.fchmod(file.fileno(), item.mode & 0o1777)
        os.utime(path, (item.time, item.time))
        self._compiled.add(path)

    def _link_if_equal(self, old: bytes, item: Item, content: bytes) -> bool:
        """Share the unchanged neighbors of an edited file. Code gets its dates later."""
        with contextlib.suppress(OSError):
            status, mode = os.lstat(old), stat.S_IFREG | item.mode
            # A link on the way could lead to a file of the node.
            if (status.st_mode, status.st_size) == (mode, item.size) and os.path.realpath(
                old
            ) == old:
                with open(old, "rb") as file:
                    if file.read() != content:
                        return False
                os.link(old, self._top + item.name)
                self._compiled.share(old, self._top + item.name)
                return True
        return False

    def _prepare(self, name: bytes) -> None:
        """Check the name of an entry, and make the directories above it."""
        missing = []
        while True:
            self.count(layers.ENTRY_SIZE)
            parent, _, last = name.rpartition(b"/")
            is_reserved = self._python and last == bytecode.FOLDER
            if last in _ODD_PARTS or is_reserved or not (parent or name == b"app"):
                raise InvalidImage(f"a file cannot be at {name!r}")
            if len(name) > layers.ENTRY_SIZE:
                raise InvalidImage("a name is too long")
            if parent in self._directories:
                break
            missing.append(name := parent)
        for directory in reversed(missing):
            room.check(self._folder, 0)
            os.mkdir(self._top + directory)
            os.chmod(self._top + directory, 0o755)  # whatever the umask is
            self._directories[directory] = None
