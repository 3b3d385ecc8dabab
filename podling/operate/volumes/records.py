"""The stream in which captured volumes travel and are stored. It is a part of the backup format.

Each record is four bytes of length and a MessagePack array. A volume is a `Begin`, its entries with
each directory before its contents, and an `End`. A file's blocks follow its entry. A volume without
its `End` was cut off, and counts for nothing.
"""

from collections.abc import Callable, Iterator
from typing import Annotated, Final

import msgspec

RECORD_MAX: Final = 2 << 20
Id = Annotated[int, msgspec.Meta(ge=0, lt=2**32 - 1)]
Size = Annotated[int, msgspec.Meta(ge=0, lt=2**62)]


class _Record(msgspec.Struct, array_like=True, tag=True, frozen=True, gc=False):
    pass


class Begin(_Record, frozen=True):
    folder: str
    """The volume's directory, as `own_volumes.folder` names it."""
    size: Size = 0
    """About how many bytes its records take."""


class Entry(_Record, frozen=True):
    path: bytes
    """The path within the volume, which is empty for its own directory."""
    mode: Annotated[int, msgspec.Meta(ge=0, lt=1 << 16)]
    uid: Id
    gid: Id
    modified: int
    size: Size = 0
    link: bytes = b""
    """The target of a symbolic link, or the earlier path of a file with several names."""


class Block(_Record, frozen=True):
    offset: Size
    data: bytes


class End(_Record, frozen=True):
    pass


class Failed(_Record, frozen=True):
    folder: str
    reason: str


class Working(_Record, frozen=True):
    """A sign of life during a long capture."""


type Record = Begin | Entry | Block | End | Failed | Working
_DECODER: Final = msgspec.msgpack.Decoder(Begin | Entry | Block | End | Failed | Working)


class CutOff(ValueError):
    """A stream has ended within a record."""


def encode(record: msgspec.Struct) -> bytes:
    content = msgspec.msgpack.encode(record)
    return len(content).to_bytes(4) + content


def decode(read: Callable[[int], bytes]) -> Iterator[Record]:
    """Yield the records of a stream. Raises ValueError if it is damaged."""
    return map(_DECODER.decode, frames(read))


def frames(read: Callable[[int], bytes], longest: int = RECORD_MAX) -> Iterator[bytes]:
    """Like `decode`, but leave each record as MessagePack."""
    while head := read(4):
        if (size := int.from_bytes(head)) > longest:
            raise ValueError("a record is too large")
        if len(head) < 4 or len(content := read(size)) < size:
            raise CutOff("a record is cut off")
        yield content
