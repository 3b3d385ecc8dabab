"""Frames the records of copies and backups, each as its length and a MessagePack array."""

from collections.abc import Callable, Iterator
from typing import Annotated, Final

import msgspec

RECORD_MAX: Final = 2 << 20
Id = Annotated[int, msgspec.Meta(ge=0, lt=2**32 - 1)]
Size = Annotated[int, msgspec.Meta(ge=0, lt=2**62)]


class Entry(msgspec.Struct, array_like=True, tag=True, frozen=True, gc=False):
    path: bytes
    """The path within the volume, which is empty for its own directory."""
    mode: Annotated[int, msgspec.Meta(ge=0, lt=1 << 16)]
    uid: Id
    gid: Id
    modified: int
    size: Size = 0
    link: bytes = b""
    """The target of a symbolic link, or the earlier path of a file with several names."""


class CutOff(ValueError):
    """A stream has ended within a record."""


def encode(record: msgspec.Struct) -> bytes:
    content = msgspec.msgpack.encode(record)
    return len(content).to_bytes(4) + content


def split(stream: bytes) -> tuple[bytes, bytes]:
    """Return the whole records at the start of a stream, and the rest."""
    end = 0
    while (following := end + 4 + int.from_bytes(stream[end : end + 4])) <= len(stream):
        end = following
    return stream[:end], stream[end:]


def frames(read: Callable[[int], bytes], longest: int = RECORD_MAX) -> Iterator[bytes]:
    """Yield the MessagePack of each record in a stream. Raises ValueError if it is damaged."""
    while head := read(4):
        if (size := int.from_bytes(head)) > longest:
            raise ValueError("a record is too large")
        if len(head) < 4 or len(content := read(size)) < size:
            raise CutOff("a record is cut off")
        yield content
