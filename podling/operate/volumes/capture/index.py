"""What a volume's copy has, once it gets all changes that were sent.

The index lasts only as long as its process. The machine that stores the copy keeps the same facts
beside the data, and describes them to a sender that has none.
"""

import sqlite3
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final, NamedTuple

DIRECTORY, OTHER = -1, 0
"""The values of `Name.number` for what is not a file."""
_SCHEMA: Final = """
PRAGMA journal_mode = OFF;
PRAGMA secure_delete = OFF;
PRAGMA cache_size = -100000;
CREATE TABLE names(
    parent BLOB, name BLOB, number INT, stamp INT, digest INT, PRIMARY KEY(parent, name)
) WITHOUT ROWID;
CREATE INDEX names_by_number ON names(number);
CREATE TABLE files(
    number INTEGER PRIMARY KEY, inode INT, device INT, size INT, stored INT, stamp INT, sums BLOB
);
CREATE INDEX files_by_inode ON files(inode);
BEGIN;
"""


class Name(NamedTuple):
    number: int
    """The number of the file's content, which hard links share, or `DIRECTORY` or `OTHER`."""
    stamp: int
    digest: int
    """A hash of the `Item` that was sent."""


@dataclass(slots=True)
class File:
    number: int
    inode: int | None = None
    """None until a file of the volume is found at one of the copy's names for it."""
    device: int = 0
    size: int = -1
    stored: int = 0
    """The bytes that the file takes, without its holes."""
    stamp: int = 0
    sums: bytes = b""


class Index:
    """A database in memory, of which all beyond 100 MB goes to a temporary file.

    Call `close` after use. Its methods raise sqlite3.Error if that file's disk is full.
    """

    def __init__(self) -> None:
        database = sqlite3.connect("", autocommit=True, check_same_thread=False)
        self.close, self._run = database.close, database.executescript(_SCHEMA).execute
        self.size = 0
        """The bytes that all files take."""
        self._last_number = 0
        self._released: set[int] = set()

    def name(self, path: bytes) -> Name | None:
        query = "SELECT number, stamp, digest FROM names WHERE parent = ? AND name = ?"
        row = self._run(query, path.rpartition(b"/")[::2]).fetchone()
        return row and Name(*row)

    def children(self, folder: bytes) -> Iterator[bytes]:
        """Yield the paths in a directory."""
        prefix, last = folder and folder + b"/", b""
        query = "SELECT name FROM names WHERE parent = ? AND name > ? ORDER BY name LIMIT 1000"
        while rows := self._run(query, (folder, last)).fetchall():
            yield from (prefix + name for (name,) in rows)
            (last,) = rows[-1]

    def paths(self, inode: int | None) -> list[bytes]:
        """Return the paths of the files with an inode number, or of all files for None."""
        query = "SELECT parent, name FROM files JOIN names USING (number)"
        rows = self._run(query) if inode is None else self._run(f"{query} WHERE inode = ?", [inode])
        return [parent + b"/" + name if parent else name for parent, name in rows]

    def links(self, number: int) -> list[bytes]:
        rows = self._run("SELECT parent, name FROM names WHERE number = ?", [number])
        return [parent + b"/" + name if parent else name for parent, name in rows]

    def put(self, path: bytes, new: Name, old: Name | None) -> None:
        parent, _, name = path.rpartition(b"/")
        self._run("REPLACE INTO names VALUES (?, ?, ?, ?, ?)", (parent, name, *new))
        if old and old.number != new.number:
            self._released.add(old.number)

    def remove(self, path: bytes, old: Name) -> None:
        self._run("DELETE FROM names WHERE parent = ? AND name = ?", path.rpartition(b"/")[::2])
        self._released.add(old.number)

    def file(self, inode: int, device: int, name: Name | None) -> File:
        """Return the content against which a file is compared: its own, or else what the copy has
        at its path if no other file has claimed that, or else none.
        """
        query = "SELECT * FROM files WHERE inode = ? AND device = ?"
        row = self._run(query, (inode, device)).fetchone()
        if row is None and name is not None:
            query = "SELECT * FROM files WHERE number = ? AND inode IS NULL"
            row = self._run(query, [name.number]).fetchone()
        if row is None:
            return File(self._last_number + 1, inode, device)
        return File(row[0], inode, device, *row[3:])

    def save(self, file: File, stored: int) -> None:
        self.size += stored - file.stored
        file.stored, self._last_number = stored, max(self._last_number, file.number)
        row = file.number, file.inode, file.device, file.size, stored, file.stamp, file.sums
        self._run("REPLACE INTO files VALUES (?, ?, ?, ?, ?, ?, ?)", row)

    def release(self, number: int) -> None:
        """Note that a file may have no name."""
        self._released.add(number)

    def restamp(self, number: int, stamp: int) -> None:
        self._run("UPDATE files SET stamp = ? WHERE number = ?", (stamp, number))

    def prune(self) -> list[int]:
        """Forget the files that have no name, as the copy does at a commit, and return them."""
        query = """SELECT stored FROM files
            WHERE number = ?1 AND NOT EXISTS (SELECT 1 FROM names WHERE number = ?1)"""
        pruned = []
        while self._released:
            if row := self._run(query, [number := self._released.pop()]).fetchone():
                self._run("DELETE FROM files WHERE number = ?", [number])
                self.size -= row[0]
                pruned.append(number)
        return pruned
