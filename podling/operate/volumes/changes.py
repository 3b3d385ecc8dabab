"""The messages in which a volume's changes are sent to its copy.

A volume is identified by its position in the request to copy, and a file by a number that the
sending machine has chosen. Each volume's changes lie between a `Start` and a `Finish`, and none
takes effect without the `Commit` after them all. More changes may follow, again with a `Finish` for
each volume and a `Commit`. A commit deletes the files that have no name.

The messages are framed by the module `records`. A reader ignores fields after those that it knows.
"""

from collections.abc import Callable, Iterator
from typing import Annotated, Final

import msgspec

from podling.kube.objects.volume_state import Version
from podling.operate.volumes import records
from podling.operate.volumes.records import Entry, Size

type Attributes = tuple[tuple[bytes, bytes], ...]
type WrittenBy = tuple[tuple[str, str], ...]
"""For each database in a volume, the name of the program that wrote it, and the database's path in
the volume.
"""
_Number = Annotated[int, msgspec.Meta(ge=0, lt=2**62)]


class Item(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """A directory entry of a volume. Hard links to one file have the same number in `file`."""

    entry: Entry
    file: _Number = 0
    attributes: Attributes = ()


class _Change(msgspec.Struct, array_like=True, tag=True, frozen=True, gc=False):
    volume: _Number


class Start(_Change, frozen=True):
    base: str
    """The token of the state to which the changes apply, or "" if the whole volume follows."""
    size: Size = 0
    """About how many bytes will follow, if that is known."""


class Resize(_Change, frozen=True):
    """A message that sets the size of a file in the copy, and creates that file if it does not
    exist yet.
    """

    file: _Number
    size: Size


class Data(_Change, frozen=True):
    file: _Number
    offset: Size
    """The start of a block."""
    data: bytes


class Put(_Change, frozen=True):
    item: Item
    stamp: Annotated[int, msgspec.Meta(ge=-(2**63), le=2**63 - 1)] = 0
    """The sender's proof that its file is unchanged, which the copy keeps for the next sender."""


class Gone(_Change, frozen=True):
    path: bytes


class Finish(_Change, frozen=True):
    version: Version
    """The copy's version after these changes. It stays the same if nothing has changed."""
    written_by: WrittenBy = ()


class Commit(msgspec.Struct, array_like=True, tag=True, frozen=True):
    delay: Annotated[float, msgspec.Meta(ge=0, le=1e12)] = 0.0
    """The seconds from the request for the transfer to the moment that is committed."""


class Describe(msgspec.Struct, array_like=True, tag=True, frozen=True):
    """Asks for all that the copies have. The answer is `Known`s and `Put`s, and a `Commit`."""


class Known(_Change, frozen=True):
    """A file that a copy has, with the hashes of its blocks."""

    file: _Number
    size: Size
    sums: bytes


type Edit = Resize | Data | Put | Gone
type Change = Start | Edit | Finish | Commit | Describe
_DECODER: Final = msgspec.msgpack.Decoder(Change.__value__)
_FACTS: Final = msgspec.msgpack.Decoder(Known | Put | Commit)


def decode(read: Callable[[int], bytes]) -> Iterator[Change]:
    """Yield the changes in a stream. Raises ValueError if it is damaged."""
    return map(_DECODER.decode, records.frames(read))


def decode_description(read: Callable[[int], bytes]) -> Iterator[Known | Put | Commit]:
    """Yield the answer to `Describe`. Raises ValueError if it is damaged."""
    return map(_FACTS.decode, records.frames(read, 1 << 30))
