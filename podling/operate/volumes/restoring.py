"""Makes the directories of volumes from a `backup_stream`, which may come from anybody.

These functions raise OSError, and ValueError for records that no capture makes.
"""

import contextlib
import os
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from podling.aiokit.files import room
from podling.operate.volumes import attributes, unpacking
from podling.operate.volumes.backup_stream import EDITS, Begin, Block, End, Group, Numbering, Record
from podling.operate.volumes.changes import Data, Item, Put
from podling.operate.volumes.records import Entry
from podling.operate.volumes.replication import content, store
from podling.operate.volumes.replication.content import Content
from podling.operate.volumes.trees import Tree

CHECKPOINT_CHANGES: Final = 30_000
"""After this many changes, a checkpoint frees their memory and the space of deleted files."""


def restore(first: Group | Begin, stream: Iterator[Record], targets: Mapping[int, Path]) -> bool:
    """Read the records after `first`, and return whether they were complete.

    `targets` has the directory to create for each wanted volume, by its position in `first`. Each
    must be alone in a private directory.
    """
    if isinstance(first, Begin):
        return _from_entries(stream, targets[0])
    with store.database_errors(), contextlib.ExitStack() as closing:
        staged = {
            position: closing.enter_context(contextlib.closing(Content(target.parent, "")))
            for position, target in targets.items()
        }
        if not _stage(stream, staged):
            return False
        for position, found in staged.items():
            found.checkpoint("whole")
            room.check(found.files, found.validate())
            found.merge()
            unpacking.link_tree(targets[position], found, _write_storable)
    for target in targets.values():
        content.remove(target.parent, "")
    return True


def _stage(stream: Iterator[Record], staged: Mapping[int, Content]) -> bool:
    numbering = Numbering()
    for count, record in enumerate(stream, 1):
        if not isinstance(record, EDITS):
            return isinstance(record, End)
        if found := staged.get(record.volume):
            room.check(found.files, len(record.data) if isinstance(record, Data) else 0)
            if isinstance(record, Put):
                unpacking.check_item(record.item)
            found.stage(numbering.from_stored(record))
            if not count % CHECKPOINT_CHANGES:
                found.checkpoint("partial")
    return False


def _write_storable(tree: Tree, item: Item) -> None:
    """Set the extended attributes that this machine and user can. The files matter more."""
    if sys.platform == "linux":
        carried = (each for each in item.attributes if each[0].startswith(attributes.CARRIED))
        # The last call sets no attribute, and repairs the mode that a failed one has left.
        for some in (*zip(sorted(carried, reverse=True)), ()):
            with contextlib.suppress(OSError, ValueError):
                attributes.write(tree, replace(item, attributes=some))


def _from_entries(stream: Iterator[Record], folder: Path) -> bool:
    folder.mkdir(0o700)
    entries: list[Entry] = []
    with contextlib.closing(Tree(folder)) as tree, contextlib.ExitStack() as opened:
        file = None
        for record in stream:
            if isinstance(record, Entry):
                opened.close()
                room.check(folder, 0)
                if (file := unpacking.create(tree, record)) is not None:
                    opened.callback(os.close, file)
                    os.ftruncate(file, record.size)
                entries.append(record)
            elif isinstance(record, Block):
                if file is None or record.offset + len(record.data) > entries[-1].size:
                    raise ValueError("a block is outside its file")
                room.check(file, len(record.data))
                if os.pwrite(file, record.data, record.offset) < len(record.data):
                    raise OSError("the disk is full")
            elif isinstance(record, End):
                for entry in reversed(entries):  # A directory's mode may close it.
                    unpacking.describe(tree, entry)
                return True
            else:
                break
    return False
