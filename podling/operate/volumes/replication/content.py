"""The files of a stored copy, with the database that names them and stages their changes.

The tables `items` and `files` describe the committed copy, and staging never changes that. Staged
entries are in `new_items`, where a deleted one has the kind 0, and staged files are in `new_files`.
Data that only appends to a file is written there at once, beyond its committed size. All other data
waits in `blocks`. A *state* is a token that names one content, committed or staged.
"""

import contextlib
import os
import sqlite3
import stat
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import msgspec

from podling.aiokit.files import durable_files
from podling.aiokit.files.file_trees import remove_tree
from podling.aiokit.system import portable
from podling.operate.volumes.capture.blocks import BLOCK, Sums
from podling.operate.volumes.changes import Data, Edit, Gone, Item, Known, Put, Resize

FEW_FILES: Final = 64
"""Up to this many changed files are synced one by one. For more, the file system is synced."""
_SCHEMA: Final = """
PRAGMA locking_mode = EXCLUSIVE;
PRAGMA secure_delete = OFF;
PRAGMA synchronous = FULL;
PRAGMA journal_size_limit = 1000000;
"""
_TABLES: Final = """
PRAGMA auto_vacuum = FULL;
PRAGMA journal_mode = WAL;
BEGIN;
CREATE TABLE states(committed TEXT, staged TEXT);
INSERT INTO states VALUES ('', '');
CREATE TABLE items(path BLOB PRIMARY KEY, kind, file, size, stamp, item) WITHOUT ROWID;
CREATE INDEX items_by_file ON items(file);
CREATE TABLE new_items(path BLOB PRIMARY KEY, kind, file, size, stamp, item, parent) WITHOUT ROWID;
CREATE TABLE files(file INTEGER PRIMARY KEY, size, sums);
CREATE TABLE new_files(file INTEGER PRIMARY KEY, size, length, is_cut, sums);
CREATE TABLE blocks(file, offset, data, PRIMARY KEY(file, offset));
COMMIT;
"""
_KEPT: Final = "path NOT IN (SELECT path FROM new_items)"
_DECODER: Final = msgspec.msgpack.Decoder(Item)


class Damaged(OSError):
    def __init__(self, why: object) -> None:
        super().__init__(f"its copy is damaged: {why}")


@dataclass(slots=True)
class _Staged:
    """The file whose changes are arriving."""

    number: int
    size: int
    length: int
    """How many bytes at the start of the stored file are a part of the staged content."""
    is_cut: bool
    """Whether it was truncated, so that what lies beyond `length` belongs to an earlier state."""
    sums: Sums
    descriptor: int | None = None


class Content:
    """Call `close` after use. Its methods raise OSError and sqlite3.Error."""

    def __init__(self, folder: Path, slot: str) -> None:
        self.slot, self.files = slot, folder / f"files{slot}"
        durable_files.make_folder(folder, 0o700)
        if not (index := folder / f"index{slot}").exists():
            index.touch(0o600)
            self.files.mkdir(0o700, exist_ok=True)
            durable_files.sync_folder(folder)
        self._database = sqlite3.connect(index, autocommit=True)
        self._file: _Staged | None = None
        self._unsynced: set[int] = set()
        self._cut: dict[int, int] = {}
        try:
            self._run = self._database.executescript(_SCHEMA).execute
            if not self._run("SELECT 1 FROM sqlite_master").fetchall():
                self._database.executescript(_TABLES)
            [(self.committed, self.staged)] = self._run("SELECT * FROM states").fetchall()
            last = "SELECT max(file) FROM files UNION SELECT max(file) FROM new_files"
            self._last: int = max(number or 0 for (number,) in self._run(last))
        except sqlite3.Error:
            self.close()
            raise

    def close(self) -> None:
        self._leave_file(saves=False)
        self._database.close()

    def stage(self, change: Edit) -> None:
        """Stage a change. Raises ValueError if it does not fit the staged content."""
        if not self._database.in_transaction:
            self._run("BEGIN")
        if isinstance(change, Data):
            self._write(self._enter_file(change.file), change.offset, change.data)
        elif isinstance(change, Resize):
            self._resize(self._enter_file(change.file), change.size)
        elif isinstance(change, Gone):
            self._run("REPLACE INTO new_items(path, kind) VALUES (?, 0)", [change.path])
        else:
            item, entry = change.item, change.item.entry
            row = entry.path, stat.S_IFMT(entry.mode), item.file, entry.size, change.stamp
            rest = msgspec.msgpack.encode(item), entry.path.rpartition(b"/")[0]
            self._run("REPLACE INTO new_items VALUES (?, ?, ?, ?, ?, ?, ?)", row + rest)

    def checkpoint(self, state: str) -> None:
        """Make all that is staged durable, under a new token."""
        self._leave_file()
        self._sync()
        self._run("UPDATE states SET staged = ?", [state])
        if self._database.in_transaction:
            self._run("COMMIT")
        self.staged = state
        while self._cut:  # A file that was deleted before any commit frees its space here.
            number, length = self._cut.popitem()
            if not self._run("SELECT 1 FROM files WHERE file = ?", [number]).fetchall():
                os.truncate(f"{self.files}/{number}", length)

    def validate(self) -> int:
        """Raise ValueError unless the staged content is a tree of whole files. Return the bytes
        that `merge` may need.
        """
        run = self._run
        parents = {
            b"",
            *(row[0] for row in run("SELECT DISTINCT parent FROM new_items WHERE kind")),
        }
        former = f"""SELECT path FROM new_items CROSS JOIN items USING (path)
            WHERE items.kind = {stat.S_IFDIR} AND new_items.kind != items.kind"""
        below = f"SELECT 1 FROM items WHERE path > ? AND path < ? AND {_KEPT} LIMIT 1"
        parents.update(
            p for (p,) in run(former).fetchall() if run(below, (p + b"/", p + b"0")).fetchall()
        )
        kind = """SELECT coalesce(
            (SELECT kind FROM new_items WHERE path = ?1),
            (SELECT kind FROM items WHERE path = ?1))"""
        for path in parents:
            if run(kind, [path]).fetchall() != [(stat.S_IFDIR,)]:
                raise ValueError(f"the received volume lacks the directory {path!r}")
        incomplete = f"""SELECT path FROM new_items AS item WHERE file AND size IS NOT coalesce(
                (SELECT size FROM new_files WHERE file = item.file),
                (SELECT size FROM files WHERE file = item.file))
            UNION ALL SELECT path FROM new_files CROSS JOIN items ON items.file = +new_files.file
                WHERE items.size != new_files.size AND {_KEPT} LIMIT 1"""
        for (path,) in run(incomplete).fetchall():
            raise ValueError(f"{path!r} was received without all of its content")
        # A merged row is written twice, since it passes through SQLite's log.
        needed = """SELECT (SELECT total(length(data)) FROM blocks)
            + (SELECT 2 * total(3 * length(path) + 100) FROM new_items)"""
        return int(run(needed).fetchall()[0][0])

    def merge(self) -> None:
        """Make the staged content the committed one. After a crash, this can be repeated."""
        run = self._run
        patched = """SELECT file, size, length FROM new_files
            WHERE is_cut OR length != size OR file IN (SELECT file FROM blocks)"""
        for number, size, length in run(patched).fetchall():
            with open(self._open(number, length), "wb", buffering=0) as file:
                for at, data in run("SELECT offset, data FROM blocks WHERE file = ?", [number]):
                    _write_all(file.fileno(), data, at)
                file.truncate(size)
        self._sync()
        run("BEGIN")
        replaced = "SELECT items.file FROM new_items CROSS JOIN items USING (path) WHERE items.file"
        unnamed = [number for (number,) in run(replaced)]
        run("DELETE FROM items WHERE path IN (SELECT path FROM new_items WHERE NOT kind)")
        run("""REPLACE INTO items
            SELECT path, kind, file, size, stamp, item FROM new_items WHERE kind""")
        run("REPLACE INTO files SELECT file, size, sums FROM new_files")
        lonely = """SELECT file FROM new_files
            WHERE NOT EXISTS (SELECT 1 FROM items WHERE items.file = +new_files.file)"""
        unnamed = [
            n for n in unnamed if not run("SELECT 1 FROM items WHERE file = ?", [n]).fetchall()
        ]
        unnamed += [number for (number,) in run(lonely)]
        self._database.executemany("DELETE FROM files WHERE file = ?", zip(unnamed))
        self._end_staging(self.staged)
        for number in unnamed:
            (self.files / str(number)).unlink(missing_ok=True)

    def discard(self) -> None:
        """Drop all that is staged, and check the committed files."""
        self._leave_file(saves=False)
        if self._database.in_transaction:
            self._run("ROLLBACK")
        if self.staged != self.committed:
            self._run("BEGIN")
            self._end_staging(self.committed)
        self._cut.clear()
        self._unsynced.clear()
        self.check()

    def check(self) -> None:
        """Raise Damaged if a file has lost data. Remove what was written after the checkpoint."""
        needed = """SELECT file, max(size) FROM (SELECT file, size FROM files
            UNION ALL SELECT file, length FROM new_files) GROUP BY file"""
        count = 0
        for number, size in self._run(needed):
            count, path = count + 1, f"{self.files}/{number}"
            try:
                found = os.stat(path).st_size
            except FileNotFoundError:
                found = -1
            if found < size:
                raise Damaged(f"{path} is missing or too short")
            if found > size:
                os.truncate(path, size)
        with os.scandir(self.files) as entries:
            if sum(1 for _ in entries) == count:
                return
        known = "SELECT 1 FROM files WHERE file = ?1 UNION SELECT 1 FROM new_files WHERE file = ?1"
        with os.scandir(self.files) as entries:
            for entry in entries:
                if not self._run(known, [entry.name]).fetchall():
                    os.unlink(entry)

    def adopt(self, items: list[Item], state: str) -> None:
        """Commit items whose files are in place already."""
        for item in items:
            self.stage(Put(0, item))
        sizes = {item.file: item.entry.size for item in items if item.file}
        self._database.executemany("INSERT INTO files VALUES (?, ?, NULL)", sizes.items())
        self.checkpoint(state)
        self.merge()

    def hash_adopted(self) -> None:
        """Compute the hashes that `adopt` has left out."""
        unhashed = "SELECT file, size FROM files WHERE sums IS NULL AND file > ? LIMIT 1000"
        number = 0
        while rows := self._run(unhashed, [number]).fetchall():
            self._run("BEGIN")
            for number, size in rows:
                with open(f"{self.files}/{number}", "rb", buffering=0) as file:
                    for _, runs in (sums := Sums()).compare(file.fileno(), size):
                        for run in runs:
                            sums.note(*run)
                self._run("UPDATE files SET sums = ? WHERE file = ?", (sums.encode(), number))
            self._run("COMMIT")

    def describe(self, volume: int) -> Iterator[Known | Put]:
        """Yield the staged content, its files first."""
        files = """SELECT file, size, sums FROM new_files UNION ALL
            SELECT file, size, sums FROM files WHERE file NOT IN (SELECT file FROM new_files)"""
        for row in self._run(files):
            yield Known(volume, *row)
        items = f"""SELECT item, stamp FROM new_items WHERE kind UNION ALL
            SELECT item, stamp FROM items WHERE {_KEPT}"""
        for item, stamp in self._run(items):
            yield Put(volume, _DECODER.decode(item), stamp)

    def items(self, *, reverse: bool = False) -> Iterator[Item]:
        """Yield the committed entries, each directory before its contents."""
        rows = self._run(f"SELECT item FROM items ORDER BY path {'DESC' if reverse else ''}")
        return (_DECODER.decode(item) for (item,) in rows)

    def _end_staging(self, state: str) -> None:
        for table in ("new_items", "new_files", "blocks"):
            self._run(f"DELETE FROM {table}")
        self._run("UPDATE states SET committed = ?1, staged = ?1", [state])
        self._run("COMMIT")
        self.committed = self.staged = state

    def _resize(self, file: _Staged, size: int) -> None:
        if size < file.size:
            file.sums.truncate(size)
            self._run("DELETE FROM blocks WHERE file = ? AND offset >= ?", (file.number, size))
            if size < file.length:
                file.length, file.is_cut = size, True
                self._cut[file.number] = size
        elif size > max(file.size, 1 << 30):  # The file system may not allow that size.
            with (self.files / "probe").open("wb") as probe:
                os.unlink(probe.name)
                probe.truncate(size)
        if file.size < 0:
            file.descriptor = self._open(file.number, 0)
        file.size = size

    def _write(self, file: _Staged, offset: int, data: bytes) -> None:
        if offset % BLOCK or offset + len(data) > file.size:
            raise ValueError("a received block does not fit its file")
        file.sums.note(offset, data)
        overlap = len(data) if file.is_cut else min(max(file.length - offset, 0), len(data))
        for at in range(0, overlap, BLOCK):
            row = file.number, offset + at, data[at : min(at + BLOCK, overlap)]
            self._run("REPLACE INTO blocks VALUES (?, ?, ?)", row)
        if overlap < len(data):
            if file.descriptor is None:
                file.descriptor = self._open(file.number, file.length)
            _write_all(file.descriptor, data[overlap:], offset + overlap)
            file.length = offset + len(data)

    def _enter_file(self, number: int) -> _Staged:
        if self._file is None or self._file.number != number:
            self._leave_file()
            query = """SELECT size, length, is_cut, sums FROM new_files WHERE file = ?1
                UNION ALL SELECT size, size, 0, sums FROM files WHERE file = ?1"""
            rows = self._run(query, [number]).fetchall() if number <= self._last else None
            size, length, is_cut, sums = rows[0] if rows else (-1, 0, False, b"")
            self._file = _Staged(number, size, length, is_cut, Sums(sums))
            self._last = max(self._last, number)
        return self._file

    def _leave_file(self, *, saves: bool = True) -> None:
        file, self._file = self._file, None
        if file and file.descriptor is not None:
            os.close(file.descriptor)
        if file and saves:
            row = file.number, file.size, file.length, file.is_cut, file.sums.encode()
            self._run("REPLACE INTO new_files VALUES (?, ?, ?, ?, ?)", row)

    def _open(self, number: int, length: int) -> int:
        """Open a file for writing, and cut off what lies beyond `length`."""
        flags = os.O_WRONLY | os.O_CREAT | (0 if length else os.O_TRUNC)
        descriptor = os.open(f"{self.files}/{number}", flags, 0o600)
        self._unsynced.add(number)
        with contextlib.ExitStack() as closing:
            if length:
                closing.callback(os.close, descriptor)
                os.ftruncate(descriptor, length)
                closing.pop_all()
        return descriptor

    def _sync(self) -> None:
        sync_files(self.files, self._unsynced)
        self._unsynced.clear()


def sync_files(folder: Path, numbers: set[int]) -> None:
    if len(numbers) > FEW_FILES:
        durable_files.sync_file_system(folder)
    elif numbers:
        for number in numbers:
            with open(f"{folder}/{number}", "rb", buffering=0) as file:
                portable.sync(file.fileno())
        durable_files.sync_folder(folder)


def exists(folder: Path, slot: str) -> bool:
    return (folder / f"index{slot}").exists()


def remove(folder: Path, slot: str) -> None:
    """Remove a content. Its database goes first, so that none names files that are gone."""
    if exists(folder, slot):
        (folder / f"index{slot}").unlink()
        durable_files.sync_folder(folder)
    (folder / f"index{slot}-wal").unlink(missing_ok=True)
    remove_tree(folder / f"files{slot}")


def _write_all(file: int, data: bytes, offset: int) -> None:
    while (count := os.pwrite(file, data, offset)) < len(data):  # The next write names the error.
        data, offset = data[count:], offset + count
