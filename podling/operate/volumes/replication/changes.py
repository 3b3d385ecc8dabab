"""The messages in which a volume's changes are sent to its copy, and stored in the copy's journal.

A volume is identified by its position in the request to copy, and a file by a number that the
sending machine has chosen. Each volume's changes lie between a `Start` and a `Finish`, and none
takes effect without the `Commit` after them all. The messages are framed by the module `records`.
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
    """The ID of the stored copy to which the changes apply, or "" if the whole volume follows."""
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
    data: bytes


class Put(_Change, frozen=True):
    item: Item


class Gone(_Change, frozen=True):
    path: bytes


class Finish(_Change, frozen=True):
    version: Version
    """The copy's version after these changes. It stays the same if nothing has changed."""
    written_by: WrittenBy = ()


class Commit(msgspec.Struct, array_like=True, tag=True, frozen=True):
    pass


type Change = Start | Resize | Data | Put | Gone | Finish | Commit
_DECODER: Final = msgspec.msgpack.Decoder(Start | Resize | Data | Put | Gone | Finish | Commit)


def decode(read: Callable[[int], bytes]) -> Iterator[Change]:
    """Yield the changes in a stream. Raises ValueError if it is damaged."""
    return map(_DECODER.decode, records.frames(read))
