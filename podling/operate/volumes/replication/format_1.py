"""Migrates a stored copy of format 1, which had these files beside its `head` and `files`:

items   the volume's `Item`s in MessagePack
next/   the next `head` and `items`, new `files`, and a `journal` of changes to the other files
"""

import contextlib
import os
from pathlib import Path

import msgspec

from podling.aiokit.files import durable_files
from podling.operate.volumes import changes
from podling.operate.volumes.changes import Data, Item, Resize
from podling.operate.volumes.content import Content, Damaged

STATE = "migrated"


def apply_journal(folder: Path) -> None:
    """Apply a commit that was interrupted, apart from its `head`. This can be repeated."""
    files, staged = folder / "files", folder / "next"
    files.mkdir(0o700, exist_ok=True)
    for name in os.listdir(staged / "files"):
        os.rename(staged / "files" / name, files / name)
    with (staged / "journal").open("rb") as journal:
        for change in changes.decode(journal.read):
            assert isinstance(change, Resize | Data)
            descriptor = os.open(files / str(change.file), os.O_WRONLY | os.O_CREAT, 0o600)
            with open(descriptor, "wb") as file:
                if isinstance(change, Resize):
                    file.truncate(change.size)
                else:
                    file.seek(change.offset)
                    file.write(change.data)
    with contextlib.suppress(FileNotFoundError):
        (staged / "items").rename(folder / "items")
    durable_files.sync_file_system(folder)


def make_index(folder: Path) -> None:
    """Give the copy a database whose committed state is `STATE`. Raises Damaged."""
    try:
        items = msgspec.msgpack.decode((folder / "items").read_bytes(), type=list[Item])
    except (FileNotFoundError, ValueError) as error:
        raise Damaged(error) from None
    for each in ("index", "index-wal"):
        (folder / each).unlink(missing_ok=True)
    with contextlib.closing(Content(folder, "")) as content:
        content.adopt(items, STATE)
