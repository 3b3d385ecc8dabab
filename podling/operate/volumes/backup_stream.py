"""The stream in which volumes travel to a backup, and in which it stores them.

Since backup format 4, volumes that are captured together are a `Group`, the `changes` that build
them from nothing, and an `End`. Later changes may rewrite, rename or delete what earlier ones made.

In format 3, a volume is a `Begin`, its entries with each directory before its contents, and an
`End`. A file's blocks follow its entry. Format 4 has such volumes from machines of older releases.

Volumes without their `End` were cut off, and count for nothing.
"""

from collections import Counter
from collections.abc import Callable, Iterator
from typing import Final

import msgspec
from msgspec.structs import replace

from podling.operate.volumes import records
from podling.operate.volumes.changes import Data, Edit, Gone, Put, Resize
from podling.operate.volumes.records import Entry, Size

FORMAT: Final = 4


class _Record(msgspec.Struct, array_like=True, tag=True, frozen=True, gc=False):
    pass


class Group(_Record, frozen=True):
    volumes: tuple[tuple[str, Size], ...]
    """Each volume's directory, as `own_volumes.folder` names it, and about how many bytes it has.
    Changes name a volume by its position here.
    """


class Begin(_Record, frozen=True):
    folder: str
    size: Size = 0

    @property
    def volumes(self) -> tuple[tuple[str, Size], ...]:
        return ((self.folder, self.size),)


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


type Record = Group | Edit | Begin | Entry | Block | End | Failed | Working
EDITS: Final = (Resize, Data, Put, Gone)
_DECODER: Final = msgspec.msgpack.Decoder(Record.__value__)


def decode(read: Callable[[int], bytes]) -> Iterator[Record]:
    """Yield the records of a stream. Raises ValueError if it is damaged."""
    return map(_DECODER.decode, records.frames(read))


class Numbering:
    """Converts the changes of one group to and from the form that a backup stores.

    That has no stamps, and counts files backward: 0 is a new file, 1 the newest, and so on. So a
    file has the same bytes in each backup, however many precede it, and restic stores it once.
    """

    def __init__(self) -> None:
        self._newest = Counter[int]()

    def to_stored(self, change: Edit) -> Edit:
        stored = self._mirrored(change)
        self._count(stored)
        return stored

    def from_stored(self, stored: Edit) -> Edit:
        """Raises ValueError if the change names a file that the stream has not created."""
        change = self._mirrored(stored)
        self._count(stored)
        return change

    def _count(self, stored: Edit) -> None:
        if isinstance(stored, Resize) and not stored.file:
            self._newest[stored.volume] += 1

    def _mirrored(self, change: Edit) -> Edit:
        if isinstance(change, Gone):
            return change
        if isinstance(change, Put) and not change.item.file:
            return Put(change.volume, change.item)
        given = change.item.file if isinstance(change, Put) else change.file
        number = self._newest[change.volume] + 1 - given
        if number < (0 if isinstance(change, Resize) else 1):
            raise ValueError("a change names a file that does not exist")
        if isinstance(change, Put):
            return Put(change.volume, replace(change.item, file=number))
        return replace(change, file=number)
