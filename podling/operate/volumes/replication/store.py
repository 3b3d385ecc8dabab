"""The copies of other machines' volumes that this machine stores. They are in VOLUMES/.copies.1,
which only the cluster's user can enter.

    NAME/head          a `Head` in JSON
    NAME/items         the volume's `Item`s in MessagePack, sorted by path
    NAME/files/N       the content of each file, with mode 0600
    NAME/next/         the next `head` and `items`, new `files`, and a `journal` for the other files
    NAME/tree/         the volume's directory, while `arriving` makes it
    .commits/TOKEN     says that each `next` whose head has this token counts
    .trash/NAME        a volume's directory that is being removed

Creating the file in `.commits` commits the changes of all volumes in one transfer. Applying `next`
can be repeated from its beginning, and ends with the rename of its `head`. So whenever the power is
cut, `Store.settle` later leaves either the whole old copy or the whole new one.
"""

import contextlib
import errno
import logging
import os
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import Final

import msgspec

from podling.aiokit.files import durable_files, room
from podling.aiokit.files.file_trees import remove_tree
from podling.aiokit.system import os_errors, portable
from podling.cluster.layout import Layout
from podling.controlplane.controllers.storage.copies.disks import Replica
from podling.operate.volumes.replication import changes, locks
from podling.operate.volumes.replication.changes import Data, Item, Resize, WrittenBy

log = logging.getLogger(__name__)

FOLDER: Final = ".copies.1"
FEW_FILES: Final = 64
"""Up to this many changed files are synced one by one. For more, the file system is synced."""


class Head(msgspec.Struct, frozen=True):
    """The metadata file of a stored copy."""

    replica: Replica = msgspec.field(name="held")
    token: str
    """The ID of the sender's index of block hashes for this copy, or "" if the next transfer must
    send the whole volume.
    """
    written_by: WrittenBy = ()
    is_tree: bool = False
    """Whether the copy has been rebuilt in `tree`, ready to be renamed to the
    volume's directory.
    """
    began: float = 0.0
    """The Unix time at which this version of the copy was requested.

    The volume's annotation has a time too, but that is lost when the cluster is restored from a
    backup.
    """


class Files:
    """Resizes and writes the numbered content files of a copy.

    Call `close` after use. Its methods raise OSError.
    """

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._open: tuple[int, int] | None = None
        self._changed: set[int] = set()

    def close(self) -> None:
        if self._open is not None:
            os.close(self._open[1])
            self._open = None

    def apply(self, change: Resize | Data) -> None:
        if self._open is None or self._open[0] != change.file:
            self.close()
            path = f"{self._folder}/{change.file}"
            self._open = change.file, os.open(path, os.O_WRONLY | os.O_CREAT, 0o600)
            self._changed.add(change.file)
        file = self._open[1]
        if isinstance(change, Resize):
            room.check(file, 0)
            os.ftruncate(file, change.size)
            return
        room.check(file, len(change.data))
        if os.pwrite(file, change.data, change.offset) < len(change.data):
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    def sync(self) -> None:
        if len(self._changed) > FEW_FILES:
            durable_files.sync_file_system(self._folder)
            return
        for number in self._changed:
            with open(f"{self._folder}/{number}", "rb", buffering=0) as file:
                portable.sync(file.fileno())
        durable_files.sync_folder(self._folder)


class Store:
    """The files of one volume's copy on this machine.

    All methods but `head` need the copy's lock. They raise OSError.
    """

    def __init__(self, layout: Layout, name: str) -> None:
        self.name = name
        self.path = layout.volumes / FOLDER / name
        self.files, self.next, self.tree = (self.path / each for each in ("files", "next", "tree"))
        self._commits = self.path.parent / ".commits"

    def head(self) -> Head | None:
        """Return the copy's metadata, or None if there is no copy."""
        head = self._committed() or _read_head(self.path)
        return None if head and head.is_tree and not os.path.lexists(self.tree) else head

    def items(self) -> list[Item]:
        """Return the copy's directory entries.

        If the copy is damaged, this raises OSError, and makes the next transfer a full one.
        """
        head = _read_head(self.path)
        assert head is not None
        try:
            items = _read_items(self.path)
            if not head.is_tree:
                self._check_sizes(items)
        except (FileNotFoundError, ValueError) as error:
            self.write_head(msgspec.structs.replace(head, token=""))
            raise OSError(f"its copy is damaged: {os_errors.describe(error)}") from None
        return items

    def write_head(self, head: Head) -> None:
        durable_files.write(self.path / "head", msgspec.json.encode(head))

    def settle(self) -> Head | None:
        """Apply committed changes, discard uncommitted ones, and return the copy's metadata."""
        if self._committed():
            self._apply()
        remove_tree(self.next)
        if (head := self.head()) is None:
            remove_tree(self.path)
        elif not head.is_tree:
            remove_tree(self.tree)
        return head

    def remove(self) -> None:
        """Remove the copy without applying its pending changes, so that this works on
        a full disk.
        """
        committed = self._committed()
        for folder in (self.path, self.next) if committed else (self.path,):
            (folder / "head").unlink(missing_ok=True)
            durable_files.sync_folder(folder)
        remove_tree(self.path)

    def _check_sizes(self, items: list[Item]) -> None:
        for item in items:
            if item.file and os.stat(f"{self.files}/{item.file}").st_size != item.entry.size:
                raise ValueError(f"the file {item.entry.path!r} has the wrong size")

    def _committed(self) -> Head | None:
        head = _read_head(self.next)
        return head if head and (self._commits / head.token).exists() else None

    def _apply(self) -> None:
        self.files.mkdir(0o700, exist_ok=True)
        for name in os.listdir(self.next / "files"):
            os.rename(f"{self.next}/files/{name}", f"{self.files}/{name}")
        with (
            contextlib.closing(Files(self.files)) as files,
            (self.next / "journal").open("rb") as journal,
        ):
            for change in changes.decode(journal.read):
                assert isinstance(change, Resize | Data)
                files.apply(change)
            files.sync()
        with contextlib.suppress(FileNotFoundError):
            (self.next / "items").rename(self.path / "items")
        for name in set(os.listdir(self.files)) - {
            str(each.file) for each in _read_items(self.path)
        }:
            os.unlink(f"{self.files}/{name}")
        durable_files.sync_folder(self.path)
        (self.next / "head").rename(self.path / "head")
        durable_files.sync_folder(self.path)


def commit(layout: Layout, token: str, stores: Collection[Store]) -> None:
    """Commit the staged changes of these copies atomically, and apply them.

    The staged files must already have been synced to disk.
    """
    durable_files.make_folder(commits := layout.volumes / FOLDER / ".commits", 0o700)
    (commits / token).touch(0o600)
    durable_files.sync_folder(commits)
    for each in stores:
        each.settle()
    (commits / token).unlink(missing_ok=True)


def names(layout: Layout) -> list[str]:
    return sorted(each.name for each in (layout.volumes / FOLDER).glob("[!.]*"))


def trash(layout: Layout) -> Path:
    return layout.volumes / FOLDER / ".trash"


def make_folder(layout: Layout) -> None:
    durable_files.make_folder(layout.volumes / FOLDER, 0o700)


def recover(layout: Layout) -> None:
    """After a crash, finish or undo the pending changes of all copies. Failures are only logged."""
    folder, failed = layout.volumes / FOLDER, list[str]()
    commits = list(folder.glob(".commits/*"))
    for name in names(layout):
        with _logged(name, failed), locks.acquired(layout, "copies", [name]):
            Store(layout, name).settle()
    if not failed:  # A commit that could not be applied must still count at the next attempt.
        for each in commits:
            with _logged(each.name, failed):
                each.unlink(missing_ok=True)
    for each in trash(layout).glob("*"):
        with _logged(each.name, failed), locks.acquired(layout, "directories", [each.name]):
            remove_tree(each)


@contextlib.contextmanager
def _logged(name: str, failed: list[str]) -> Iterator[None]:
    try:
        yield
    except (OSError, ValueError) as error:
        log.warning(
            "cannot clean up after an interrupted operation on the volume %s: %s",
            name,
            os_errors.describe(error),
        )
        failed.append(name)


def _read_items(folder: Path) -> list[Item]:
    return msgspec.msgpack.decode((folder / "items").read_bytes(), type=list[Item])


def _read_head(folder: Path) -> Head | None:
    try:
        return msgspec.json.decode((folder / "head").read_bytes(), type=Head)
    except FileNotFoundError, NotADirectoryError, msgspec.DecodeError:
        return None
