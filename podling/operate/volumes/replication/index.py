"""What a volume's owner remembers of a copy, in VOLUMES/.indexes.1/DRIVER/NODE/NAME/TOKEN.

The holder stores the token with the copy, so an index is only ever used for the content that it
describes. The next one is saved before the commit, and the holder's answer later says which counts.
Losing an index costs one full transfer.
"""

import contextlib
from pathlib import Path
from typing import Final

import msgspec

from podling.aiokit.files import durable_files
from podling.cluster.layout import Layout
from podling.operate.volumes import room
from podling.operate.volumes.replication.changes import Item, WrittenBy

FOLDER: Final = ".indexes.1"


class File(msgspec.Struct, array_like=True, gc=False):
    identity: tuple[int, int]
    number: int
    size: int
    stamp: tuple[int, int, int] | None
    skipped: int
    """This and `stamp` are those of `capture.Kept`."""
    sums: dict[int, bytes]


class Index(msgspec.Struct):
    boot: str = ""
    """A power cut may keep a file's times and lose its content, so times count for one boot."""
    device: int = 0
    """That of the volume's directory, which may get another number at a boot."""
    items: list[Item] = []
    changed: list[tuple[int, int]] = []
    """For each item its inode and ctime, which is 0 if it may not show the next change."""
    files: list[File] = []
    written_by: WrittenBy = ()


def load(layout: Layout, folder: str, token: str) -> Index | None:
    try:
        return msgspec.msgpack.decode((place(layout, folder) / token).read_bytes(), type=Index)
    except OSError, msgspec.DecodeError:
        return None


def save(layout: Layout, folder: str, token: str, index: Index) -> None:
    content = msgspec.msgpack.encode(index)
    room.check(layout.volumes, len(content) - room.FREE_BYTES * 3 // 4)  # See `outlet`.
    durable_files.make_folder(layout.volumes / FOLDER, 0o700)
    durable_files.make_folder(place(layout, folder), 0o700)
    durable_files.write(place(layout, folder) / token, content)


def keep_only(layout: Layout, folder: str, token: str = "") -> None:
    """Remove a volume's other indexes, or all."""
    for each in place(layout, folder).glob("*"):
        if each.name != token:
            each.unlink()
    if not token:
        with contextlib.suppress(FileNotFoundError):
            place(layout, folder).rmdir()


def place(layout: Layout, folder: str) -> Path:
    return layout.volumes / FOLDER / folder
