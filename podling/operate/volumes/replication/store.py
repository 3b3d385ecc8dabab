"""The copies of other machines' volumes that this machine stores. They are in VOLUMES/.copies.1,
which only the cluster's user can enter.

    NAME/head          a `Head` in JSON
    NAME/files/N       the content of each file, with mode 0600
    NAME/index         the database of `content`, which names these files and stages changes
    NAME/files-2/      with `index-2`, the other *slot*; a whole volume is sent to the unused one
    NAME/equal         has as its mtime the last time at which the copy equalled its volume
    NAME/next/head     the next `head`, while several volumes are committed together
    NAME/tree/         the volume's directory, while `arriving` makes it
    .commits/ID        says that each `next/head` with this ID counts
    .trash/NAME        a volume's directory that is being removed

Staged changes are committed by a `head` that names their state, and are merged after that. So
whenever the power is cut, `Store.settle` later leaves either the whole old copy or the whole new
one. What was staged and not committed is kept for the next transfer.
"""

import contextlib
import errno
import logging
import os
import sqlite3
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from podling.aiokit.files import durable_files
from podling.aiokit.files.file_trees import remove_tree
from podling.aiokit.system import ids, os_errors
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.layout import Layout
from podling.controlplane.controllers.storage.copies.disks import Replica
from podling.operate.volumes import content
from podling.operate.volumes.changes import WrittenBy
from podling.operate.volumes.content import Content, Damaged
from podling.operate.volumes.replication import format_1, locks

log = logging.getLogger(__name__)

FOLDER: Final = ".copies.1"
FORMAT: Final = 2
SLOTS: Final = ("", "-2")
STAGED_SECONDS: Final = 24 * 3600.0
"""For this long, the changes of a transfer that has failed are kept for the next one."""


class Head(msgspec.Struct, frozen=True):
    """The metadata file of a stored copy."""

    replica: Replica = msgspec.field(name="held")
    token: str
    """The token of the transfer that wrote this copy, or "" if the next must send the whole
    volume.
    """
    written_by: WrittenBy = ()
    is_tree: bool = False
    """Whether the copy has been rebuilt in `tree`, ready to be renamed to the
    volume's directory.
    """
    began: float = 0.0
    """The Unix time at which the copy was requested, plus the time for which it has followed.

    The volume's annotation has a time too, but that is lost when the cluster is restored from a
    backup.
    """
    format: int = 1
    slot: str = ""
    state: str = ""
    commit: str = ""
    """The name in `.commits` of a commit of several volumes. In format 1, that is `token`."""


class Store:
    """The files of one volume's copy on this machine.

    All methods but `head` and `age` need the copy's lock. They raise OSError.
    """

    def __init__(self, layout: Layout, name: str) -> None:
        self.name = name
        self.path = layout.volumes / FOLDER / name
        self.next, self.tree = self.path / "next", self.path / "tree"
        self._commits = self.path.parent / ".commits"

    def head(self) -> Head | None:
        """Return the copy's metadata, or None if there is no copy."""
        head = self._committed() or _read_head(self.path)
        return None if head and head.is_tree and not os.path.lexists(self.tree) else head

    def write_head(self, head: Head) -> None:
        durable_files.write(self.path / "head", msgspec.json.encode(head))

    def age(self) -> float | None:
        """Return the seconds since the copy last equalled its volume, if that is known."""
        with contextlib.suppress(FileNotFoundError):
            return max(0.0, system_wall_clock() - os.stat(self.path / "equal").st_mtime)
        return None

    def set_age(self, age: float) -> None:
        """Note the copy's age. A power cut can only make it look older."""
        times = (system_wall_clock() - max(age, 0.0),) * 2
        try:
            os.utime(self.path / "equal", times)
        except FileNotFoundError:
            (new := self.path / "equal.new").touch(0o600)
            os.utime(new, times)
            new.rename(self.path / "equal")

    def settle(self) -> Head | None:
        """Finish what was committed, and return the copy's metadata."""
        if head := self._committed():
            if head.format < FORMAT:
                format_1.apply_journal(self.path)
            self.promote_head()
        remove_tree(self.next)
        if (head := self.head()) is None:
            if os.path.lexists(self.path / "head") or not content.exists(self.path, SLOTS[0]):
                remove_tree(self.path)
        elif not head.is_tree:
            remove_tree(self.tree)
            with contextlib.suppress(Damaged), self.opened():
                pass
        return self.head()

    def promote_head(self) -> None:
        (self.next / "head").rename(self.path / "head")
        durable_files.sync_folder(self.path)

    @contextlib.contextmanager
    def opened(self) -> Iterator[Content]:
        """Yield the content that the copy's `head` names, with all commits merged.

        If it is found damaged, this raises Damaged, and makes the next transfer a full one.
        """
        head = self.head()
        assert head is not None
        try:
            with database_errors():
                if head.format < FORMAT:
                    format_1.make_index(self.path)
                    self.write_head(head := replace(head, format=FORMAT, state=format_1.STATE))
                    (self.path / "items").unlink()
                with contextlib.closing(Content(self.path, head.slot)) as found:
                    if head.state not in (found.committed, found.staged):
                        raise Damaged("its index does not describe it")
                    if head.state != found.committed:
                        found.merge()
                    yield found
        except Damaged:
            if (head := self.head()) and head.token:
                self.write_head(replace(head, token=""))
            raise

    def spare_slot(self) -> str:
        """Return the slot that does not hold the committed copy."""
        head = _read_head(self.path)
        return SLOTS[head is not None and head.slot == SLOTS[0]]

    def discard_staged(self) -> None:
        """Free the space of all changes that were not committed."""
        if (head := self.settle()) is None:
            remove_tree(self.path)
            return
        content.remove(self.path, self.spare_slot())
        if not head.is_tree:
            with contextlib.suppress(Damaged), self.opened() as found:
                found.discard()

    def remove(self) -> None:
        """Remove the copy without applying its pending changes, so that this works on
        a full disk.
        """
        committed = self._committed()
        for folder in (self.path, self.next) if committed else (self.path,):
            (folder / "head").unlink(missing_ok=True)
            durable_files.sync_folder(folder)
        for slot in SLOTS:
            content.remove(self.path, slot)
        remove_tree(self.path)

    def _committed(self) -> Head | None:
        head = _read_head(self.next)
        return head if head and (self._commits / (head.commit or head.token)).exists() else None


def commit(layout: Layout, heads: Mapping[Store, Head]) -> None:
    """Replace the heads of these copies atomically. The states that they name must be durable."""
    if len(heads) <= 1:
        for each, head in heads.items():
            each.write_head(head)
        return
    name = ids.random_word(24)
    for each, head in heads.items():
        durable_files.make_folder(each.next, 0o700)
        durable_files.write(each.next / "head", msgspec.json.encode(replace(head, commit=name)))
    durable_files.make_folder(commits := layout.volumes / FOLDER / ".commits", 0o700)
    (commits / name).touch(0o600)
    durable_files.sync_folder(commits)
    for each in heads:
        each.promote_head()
    (commits / name).unlink(missing_ok=True)


@contextlib.contextmanager
def database_errors() -> Iterator[None]:
    """Turn the errors of SQLite into Damaged or another OSError."""
    try:
        yield
    except sqlite3.Error as error:
        name = getattr(error, "sqlite_errorname", "")
        if name.startswith(("SQLITE_CORRUPT", "SQLITE_NOTADB")):
            raise Damaged(error) from None
        if name == "SQLITE_FULL":
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC)) from None
        raise OSError(f"cannot use the index of its files: {error}") from None


def names(layout: Layout) -> list[str]:
    return sorted(each.name for each in (layout.volumes / FOLDER).glob("[!.]*"))


def trash(layout: Layout) -> Path:
    return layout.volumes / FOLDER / ".trash"


def make_folder(layout: Layout) -> None:
    durable_files.make_folder(layout.volumes / FOLDER, 0o700)


def recover(layout: Layout) -> None:
    """Finish all commits that a crash has interrupted, and discard staged changes for which no
    transfer has come. Copies that are in use are skipped, and failures are only logged.
    """
    folder, failed = layout.volumes / FOLDER, list[str]()
    commits = list(folder.glob(".commits/*"))
    for name in names(layout):
        with _logged(name, failed), locks.acquired(layout, "copies", [name], waits=False):
            store = Store(layout, name)
            written = (each.stat().st_mtime for each in store.path.glob("index*"))
            if max(written, default=system_wall_clock()) < system_wall_clock() - STAGED_SECONDS:
                store.discard_staged()
            store.settle()
    if not failed:  # A commit that could not be applied must still count at the next attempt.
        for each in commits:
            with _logged(each.name, failed):
                each.unlink(missing_ok=True)
    for each in trash(layout).glob("*"):
        with (
            _logged(each.name, failed),
            locks.acquired(layout, "directories", [each.name], waits=False),
        ):
            remove_tree(each)


@contextlib.contextmanager
def _logged(name: str, failed: list[str]) -> Iterator[None]:
    try:
        yield
    except BlockingIOError:
        failed.append(name)
    except (OSError, ValueError) as error:
        log.warning(
            "cannot clean up after an interrupted operation on the volume %s: %s",
            name,
            os_errors.describe(error),
        )
        failed.append(name)


def _read_head(folder: Path) -> Head | None:
    try:
        return msgspec.json.decode((folder / "head").read_bytes(), type=Head)
    except FileNotFoundError, NotADirectoryError, msgspec.DecodeError:
        return None
