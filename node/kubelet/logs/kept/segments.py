"""Reads a kept log file in blocks, whether it is plain or compressed. Calls block.

A compressed file has a Zstandard frame for each block, and then a skippable frame (RFC 8878) with
the `Index` in JSON and the length of that JSON. So `zstdcat` prints the original file.
"""

import os
import re
import struct
from compression import zstd
from pathlib import Path
from typing import BinaryIO, Final

import msgspec

from podling.kube.objects import kept_logs
from podling.node.kubelet.logs.kept import records
from podling.node.kubelet.logs.kept.shelf import FORMAT, Origin

BLOCK: Final = 256 << 10
LINE_MAX: Final = 1 << 20
"""A longer line may be cut at the end of a block, and is then shown as several."""
DAMAGE: Final = (OSError, ValueError, msgspec.DecodeError, zstd.ZstdError, struct.error)
"""What reading a file may raise."""
_RECORD_MAX: Final = 17 << 10
_SKIPPABLE: Final = 0x184D2A50
_STAMP: Final = re.compile(rb"(?m)^" + records.STAMP)
_RECORD: Final = re.compile(rb"(?<=\n)" + records.STAMP + rb" (stdout|stderr) ([FP])[^\n]*\n")


class Block(msgspec.Struct, array_like=True, gc=False):
    start: int
    end: int
    """Both are offsets in the plain file."""
    first: str
    last: str
    """Both are times."""
    has_partials: bool = True
    """False if it is known that each record is a whole line."""
    frame_start: int = 0
    frame_end: int = 0


class Index(msgspec.Struct, frozen=True):
    origin: Origin
    blocks: list[Block]


def cut(file: BinaryIO, start: int = 0) -> list[Block]:
    """Divide a plain file into blocks, reading little of it. Half a record is left out."""
    descriptor, blocks = file.fileno(), []
    size = os.fstat(descriptor).st_size
    while start < size and (end := _end_of_block(descriptor, start, size)) > start:
        head = os.pread(descriptor, 64, start)
        stamps = _STAMP.findall(head)[:1] + _last_stamp(descriptor, start, end)
        times = [each.decode() for each in stamps]
        times = times or [kept_logs.stamp(os.fstat(descriptor).st_mtime)]
        blocks.append(Block(start, end, min(times), max(times)))
        start = end
    return blocks


def _end_of_block(descriptor: int, start: int, size: int) -> int:
    at = start + BLOCK
    for length in (2048, LINE_MAX) if at < size else ():
        tags = {}
        for record in _RECORD.finditer(os.pread(descriptor, min(length, size - at), at)):
            tags[record[1]] = record[2]
            if b"P" not in tags.values():
                return at + record.end()
    end = min(size, at + LINE_MAX)
    at = max(start, end - _RECORD_MAX)
    found = os.pread(descriptor, end - at, at).rfind(b"\n")
    if found < 0 and at > start:  # After a power cut, a file may have a long run of zeros.
        return end
    return at + found + 1


def _last_stamp(descriptor: int, start: int, end: int) -> list[bytes]:
    for length in (512, 2 * _RECORD_MAX):
        at = max(start, end - length)
        if found := _STAMP.findall(os.pread(descriptor, end - at, at)):
            return found[-1:]
    return []


def read_plain(file: BinaryIO, block: Block) -> bytes:
    return os.pread(file.fileno(), block.end - block.start, block.start)


def pack(plain: BinaryIO, index: Index, target: BinaryIO) -> None:
    """Write the compressed form of a plain file, and complete the blocks of `index`."""
    compressor = zstd.ZstdCompressor(options={zstd.CompressionParameter.checksum_flag: 1})
    for block in index.blocks:
        data = read_plain(plain, block)
        block.has_partials, block.frame_start = records.has_partials(data), target.tell()
        target.write(compressor.compress(data, compressor.FLUSH_FRAME))
        block.frame_end = target.tell()
    text = msgspec.json.encode(index)
    target.write(
        struct.pack("<II", _SKIPPABLE, len(text) + 4) + text + struct.pack("<I", len(text))
    )


def read_index(path: Path) -> Index:
    with path.open("rb", buffering=0) as file:
        file.seek(-4, os.SEEK_END)
        (length,) = struct.unpack("<I", file.read(4))
        file.seek(-4 - length, os.SEEK_END)
        index = msgspec.json.decode(file.read(length), type=Index)
    if index.origin.format > FORMAT:
        raise ValueError("a newer Podling has written it")
    return index


def read_packed(path: Path, block: Block) -> bytes:
    with path.open("rb", buffering=0) as file:
        frame = os.pread(file.fileno(), block.frame_end - block.frame_start, block.frame_start)
    return zstd.decompress(frame)
