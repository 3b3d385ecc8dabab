"""Private copies of a volume's files, which are brought up to date block by block.

A copy is a plain file of mode 0600, whatever its original is, so it is no device or setuid program.
"""

import errno
import fcntl
import os
from array import array
from collections.abc import Generator, Iterator
from pathlib import Path
from typing import Final

import xxhash

from podling.aiokit.files import room
from podling.operate.volumes.records import Block

BLOCK: Final = 16 << 10
CHUNK: Final = 16 * BLOCK
"""The size of a read, which fits a processor's cache."""
_FICLONE: Final = 0x40049409
_ZEROS: Final = xxhash.xxh3_64_intdigest(bytes(BLOCK))

type Change = tuple[int, memoryview, int]
"""The offset of a block, its content until the next read, and its hash."""


class Sums:
    """The hashes of the blocks that a copy of a file has."""

    __slots__ = ("parts",)

    def __init__(self, parts: dict[int, array[int]] | None = None) -> None:
        self.parts = parts or {}
        """The hashes by the number of their 64 MiB, so that holes cost nothing."""

    def compare(self, source: int, size: int) -> Iterator[tuple[int, list[Change]]]:
        """Read an open file, and yield the length of each read with the blocks that differ."""
        buffer = memoryview(bytearray(min(CHUNK, size)))
        whole = _blocks(buffer)
        for offset in self._chunks(source, size):
            count = os.preadv(source, [buffer[: size - offset]], offset)
            blocks = whole if count == len(buffer) else _blocks(buffer[:count])
            found = array("Q", map(xxhash.xxh3_64_intdigest, blocks))
            first = offset % (1 << 26) // BLOCK
            known = self.parts.get(offset >> 26, array("Q"))[first : first + len(found)]
            if found == known:
                yield count, []
                continue
            known.extend([_ZEROS] * (len(found) - len(known)))
            differing = (n for n, digest in enumerate(found) if digest != known[n])
            yield count, [(offset + n * BLOCK, blocks[n], found[n]) for n in differing]

    def note(self, offset: int, digest: int) -> None:
        sums, index = self.parts.setdefault(offset >> 26, array("Q")), offset % (1 << 26) // BLOCK
        sums.extend([_ZEROS] * (index + 1 - len(sums)))
        sums[index] = digest

    def forget_from(self, size: int) -> None:
        """Forget the blocks that a truncation removes, and the hash of the one that it cuts."""
        for number, sums in self.parts.items():
            del sums[max(0, (size - (number << 26)) // BLOCK) :]
        self.note(size, 0)

    def _chunks(self, source: int, size: int) -> Iterator[int]:
        """Yield the offsets at which the original or the copy may have data."""
        spans = [(start - start % CHUNK, end) for start, end in _extents(source, size)]
        spans += [(n << 26, (n << 26) + len(sums) * BLOCK) for n, sums in self.parts.items()]
        reached = 0
        for start, end in sorted(spans):
            for offset in range(max(start, reached), min(end, size), CHUNK):
                reached = offset + CHUNK
                yield offset


class Copy:
    """The copy of one file. Its methods raise OSError."""

    __slots__ = ("_path", "_sums")

    def __init__(self, path: str) -> None:
        self._path = path
        self._sums = Sums()

    def update(self, source: int, size: int) -> Generator[int | None]:
        """Make this equal to the open file, and yield the number of bytes that each step reads.

        A step that writes yields None. The caller may stop after any step, and update again later.
        """
        room.check(Path(self._path).parent, 0)
        target = os.open(self._path, os.O_WRONLY | os.O_CREAT, 0o600)
        try:
            if not self._sums.parts and self._clone(source, target):
                yield 0
                return
            if os.fstat(target).st_size > size:
                self._sums.forget_from(size)
            os.ftruncate(target, size)
            for count, changed in self._sums.compare(source, size):
                yield count
                if changed:
                    room.check(target, CHUNK)
                    for at, block, digest in changed:
                        if os.pwrite(target, block, at) < len(block):
                            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
                        self._sums.note(at, digest)
                    yield None
        finally:
            os.close(target)

    def blocks(self) -> Iterator[Block]:
        """Yield the content, apart from holes."""
        with open(self._path, "rb", buffering=0) as file:
            for start, end in _extents(file.fileno(), os.fstat(file.fileno()).st_size):
                for offset in range(start, end, CHUNK):
                    yield Block(offset, os.pread(file.fileno(), min(CHUNK, end - offset), offset))

    def stored_bytes(self) -> int:
        status = os.stat(self._path)
        return min(status.st_size, status.st_blocks * 512)

    def remove(self) -> None:
        Path(self._path).unlink(missing_ok=True)

    def _clone(self, source: int, target: int) -> bool:
        os.ftruncate(target, 0)
        try:
            fcntl.ioctl(target, _FICLONE, source)
        except OSError:
            os.ftruncate(target, 0)
            return False
        return True


def _blocks(data: memoryview) -> list[memoryview]:
    return [data[start : start + BLOCK] for start in range(0, len(data), BLOCK)]


def _extents(file: int, size: int) -> Iterator[tuple[int, int]]:
    end = 0
    while end < size:
        try:
            start = os.lseek(file, end, os.SEEK_DATA)
            end = os.lseek(file, start, os.SEEK_HOLE)
        except OSError as error:
            if error.errno == errno.EINVAL:  # The file system cannot tell.
                yield end, size
            elif error.errno != errno.ENXIO:
                raise
            return
        yield start, min(end, size)
