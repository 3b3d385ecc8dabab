"""The index of file sizes and block hashes with which a volume's machine finds what has changed
since the last copy.

It describes the volume's copy, and is stored in VOLUMES/.indexes.1/DRIVER/NODE/NAME/TOKEN. TOKEN is
a random ID that the copy stores too, so an index is only ever used for the content that it
describes. The next index is saved before the copy's changes are committed, and the copy's ID later
shows which index is valid. If an index is lost, the whole volume is sent once.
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
    """The file's size and times if they can prove that its copy is current, or else None."""
    skipped: int
    """The bytes of the file that did not have to be read, such as the holes of a sparse file."""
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
    """The inode number and ctime of each directory entry, by which the next copy detects changes.

    The ctime is stored as 0 if it is so recent that another write could get the same timestamp.
    """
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
    """Remove all of a volume's indexes of block hashes, except the one whose ID is `token`."""
    for each in place(layout, folder).glob("*"):
        if each.name != token:
            each.unlink()
    if not token:
        with contextlib.suppress(FileNotFoundError):
            place(layout, folder).rmdir()


def place(layout: Layout, folder: str) -> Path:
    return layout.volumes / FOLDER / folder
