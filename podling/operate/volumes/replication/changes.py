"""The changes that bring copies to a new moment, framed like `records`. Journals hold them too.

A volume is named by its position in the order, and a file by a number that its owner has chosen.
Each volume has a `Start` and a `Finish`, and nothing counts without the `Commit` after them all.
"""

from collections.abc import Callable, Iterator
from typing import Annotated, Final

import msgspec

from podling.kube.objects.volume_placement import Version
from podling.operate.volumes import records
from podling.operate.volumes.records import Entry, Size

type Attributes = tuple[tuple[bytes, bytes], ...]
type WrittenBy = tuple[tuple[str, str], ...]
"""What `WrittenVolumes.within` returns."""
_Number = Annotated[int, msgspec.Meta(ge=0, lt=2**62)]


class Item(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """A name in a volume. Hard links have the same `file`, and no `link` in their entry."""

    entry: Entry
    file: _Number = 0
    attributes: Attributes = ()


class _Change(msgspec.Struct, array_like=True, tag=True, frozen=True, gc=False):
    volume: _Number


class Start(_Change, frozen=True):
    base: str
    """The token of the copy that the changes apply to, or "" if they describe everything."""
    size: Size = 0
    """About how many bytes will follow, if that is known."""


class Resize(_Change, frozen=True):
    """Sets the size of a file, and creates it if its number is new."""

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
    """That of the base, if nothing has changed."""
    written_by: WrittenBy = ()


class Commit(msgspec.Struct, array_like=True, tag=True, frozen=True):
    pass


type Change = Start | Resize | Data | Put | Gone | Finish | Commit
_DECODER: Final = msgspec.msgpack.Decoder(Start | Resize | Data | Put | Gone | Finish | Commit)


def decode(read: Callable[[int], bytes]) -> Iterator[Change]:
    """Yield the changes in a stream. Raises ValueError if it is damaged."""
    return map(_DECODER.decode, records.frames(read))
