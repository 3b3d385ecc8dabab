"""The index of file sizes and block hashes from which a volume's owner finds what has changed.

It describes the volume's copy, and is stored in VOLUMES/.indexes.1/DRIVER/NODE/NAME/TOKEN. The copy
has the same token, so an index is only ever used for the content that it describes. The next index
is saved before the commit, and the copy's token later shows which one is valid. Losing an index
costs one full transfer.
"""

import contextlib
from pathlib import Path
from typing import Final

import msgspec

from podling.aiokit.files import durable_files, room
from podling.cluster.layout import Layout
from podling.operate.volumes.replication.changes import Item, WrittenBy

FOLDER: Final = ".indexes.1"


class File(msgspec.Struct, array_like=True, gc=False):
    identity: tuple[int, int]
    number: int
    size: int
    stamp: tuple[int, int, int] | None
    skipped: int
    """The bytes in the file's holes. This and `stamp` come from `capture.Kept`."""
    sums: dict[int, bytes]


class Index(msgspec.Struct):
    boot: str = ""
    """The ID of the boot in which the index was made. A power cut can keep a file's times and lose
    its content, so times are trusted only within one boot.
    """
    device: int = 0
    """The device number of the volume's file system, which can change at a reboot."""
    items: list[Item] = []
    changed: list[tuple[int, int]] = []
    """Each item's inode and ctime. The ctime is 0 if it is too recent to reveal the next change."""
    files: list[File] = []
    written_by: WrittenBy = ()


def load(layout: Layout, folder: str, token: str) -> Index | None:
    try:
        return msgspec.msgpack.decode((place(layout, folder) / token).read_bytes(), type=Index)
    except OSError, msgspec.DecodeError:
        return None


def save(layout: Layout, folder: str, token: str, index: Index) -> None:
    content = msgspec.msgpack.encode(index)
    room.check(layout.volumes, len(content) - room.FREE_BYTES * 3 // 4)  # May use the reserve.
    durable_files.make_folder(layout.volumes / FOLDER, 0o700)
    durable_files.make_folder(place(layout, folder), 0o700)
    durable_files.write(place(layout, folder) / token, content)


def keep_only(layout: Layout, folder: str, token: str = "") -> None:
    """Remove all of a volume's indexes, except the one with this token."""
    for each in place(layout, folder).glob("*"):
        if each.name != token:
            each.unlink()
    if not token:
        with contextlib.suppress(FileNotFoundError):
            place(layout, folder).rmdir()


def place(layout: Layout, folder: str) -> Path:
    return layout.volumes / FOLDER / folder
