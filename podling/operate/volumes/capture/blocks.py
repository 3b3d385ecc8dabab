"""Compares a file with the hashes of the blocks that its copy has."""

import errno
import os
from collections.abc import Iterator
from typing import Final

import msgspec
from xxhash import xxh3_64_digest

BLOCK: Final = 16 << 10
CHUNK: Final = 16 * BLOCK
"""The size of a read, which fits a processor's cache."""
_PART: Final = 26
_ZEROS: Final = xxh3_64_digest(bytes(BLOCK))
_DECODER: Final = msgspec.msgpack.Decoder(dict[int, bytearray])

type Run = tuple[int, bytes]
"""The offset and content of adjacent blocks."""


class Sums:
    """The hashes of the blocks that a copy of a file has. Blocks without one are zeros."""

    __slots__ = ("_parts",)

    def __init__(self, encoded: bytes = b"") -> None:
        self._parts = _DECODER.decode(encoded) if encoded else {}
        """The hashes by the number of their 64 MiB, so that holes cost nothing."""

    def encode(self) -> bytes:
        return msgspec.msgpack.encode(self._parts)

    def compare(self, source: int, size: int, start: int = 0) -> Iterator[tuple[int, list[Run]]]:
        """Read an open file from about `start`, and yield the length of each read with the blocks
        that differ.
        """
        buffer = memoryview(bytearray(min(CHUNK, size)))
        whole = _blocks(buffer)
        for offset in self._chunks(source, size, start - start % CHUNK):
            count = os.preadv(source, [buffer[: size - offset]], offset)
            blocks = whole if count == len(buffer) else _blocks(buffer[:count])
            found = b"".join(map(xxh3_64_digest, blocks))
            first = _position(offset)
            known = bytes(self._parts.get(offset >> _PART, b"")[first : first + len(found)])
            if found == known:
                yield count, []
                continue
            known += _ZEROS * ((len(found) - len(known)) // 8)
            spans: list[list[int]] = []
            for at in range(0, len(found), 8):
                if found[at : at + 8] != known[at : at + 8]:
                    begin = at // 8 * BLOCK
                    if not spans or spans[-1][1] != begin:
                        spans.append([begin, begin])
                    spans[-1][1] = min(begin + BLOCK, count)
            yield count, [(offset + begin, bytes(buffer[begin:end])) for begin, end in spans]

    def note(self, offset: int, data: bytes) -> None:
        """Remember that the copy has this content. `offset` must be the start of a block."""
        if len(data) <= BLOCK:
            self._set(offset, xxh3_64_digest(data))
            return
        for number, block in enumerate(_blocks(memoryview(data))):
            self._set(offset + number * BLOCK, xxh3_64_digest(block))

    def truncate(self, size: int) -> None:
        """Forget the blocks that a truncation removes, and the hash of the one that it cuts."""
        for number, sums in self._parts.items():
            del sums[max(0, (size - (number << _PART)) // BLOCK) * 8 :]
        self._set(size, bytes(8))

    def _set(self, offset: int, digest: bytes) -> None:
        sums, at = self._parts.setdefault(offset >> _PART, bytearray()), _position(offset)
        if at > len(sums):
            sums += _ZEROS * ((at - len(sums)) // 8)
        sums[at : at + 8] = digest

    def _chunks(self, source: int, size: int, reached: int) -> Iterator[int]:
        """Yield the offsets at which the original or the copy may have data."""
        spans = [(start - start % CHUNK, end) for start, end in _extents(source, size, reached)]
        for number, sums in self._parts.items():
            spans.append((number << _PART, (number << _PART) + len(sums) // 8 * BLOCK))
        for start, end in sorted(spans):
            for offset in range(max(start, reached), min(end, size), CHUNK):
                reached = offset + CHUNK
                yield offset


def first_content(source: int, size: int) -> bytes:
    """Return all of an open file of at most one chunk, without the cost of a comparison."""
    next(_extents(source, size, 0), None)
    return os.pread(source, size, 0)


def _position(offset: int) -> int:
    return offset % (1 << _PART) // BLOCK * 8


def _blocks(data: memoryview) -> list[memoryview]:
    return [data[start : start + BLOCK] for start in range(0, len(data), BLOCK)]


def _extents(file: int, size: int, end: int) -> Iterator[tuple[int, int]]:
    """Yield the spans of a file that are not holes.

    A `write` sets the file's times before it copies the data. These calls take the file's lock, so
    they also wait for any write whose times the caller has already seen.
    """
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
