"""Caches what deploys have installed and built, each under a digest of its input files.

An entry is built under a temporary name and then renamed, so it is either complete or absent. If
two deploys build the same one, the first wins. Entries are removed only while no deploy uses the
cache.
"""

import contextlib
import fcntl
import os
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import IO, Final

from podling.aiokit.files.file_trees import remove_tree, walk
from podling.node import user_home

MAX_BYTES: Final = 5 << 30
_SIZES: Final = ".sizes"
_UNFINISHED: Final = "unfinished-"


class Cache:
    """The directory of installed environments in the user's cache.

    No process removes an entry while this object is open. Methods raise OSError.
    """

    def __init__(self, max_bytes: int = MAX_BYTES) -> None:
        self._max_bytes = max_bytes
        self._lock: IO[str] | None = None
        self._in_use: set[Path] = set()

    @property
    def folder(self) -> Path:
        return user_home.cache().resolve() / "environments"

    @property
    def used(self) -> list[str]:
        """The cache's directory as a list of one path if this deploy has used the cache, or else an
        empty list.
        """
        return [str(self.folder)] if self._lock else []

    def entry(self, key: str, make: Callable[[Path, Path], None]) -> Path:
        """Return the cached directory for `key`. If it is missing, `make` is called with an empty
        directory to fill and a scratch directory.
        """
        if self._lock is None:
            self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            self._lock = (self.folder / ".lock").open("w")
            fcntl.flock(self._lock, fcntl.LOCK_SH)
        path = self.folder / key
        if not path.exists():
            work = Path(tempfile.mkdtemp(prefix=_UNFINISHED, dir=self.folder))
            try:
                for name in ("entry", "scratch"):
                    (work / name).mkdir()
                make(work / "entry", work / "scratch")
                with contextlib.suppress(OSError):  # Another deploy has been quicker.
                    (work / "entry").rename(path)
            finally:
                remove_tree(work)
            self._measure(path)
        os.utime(path)
        self._in_use.add(path)
        return path

    def close(self) -> None:
        """Release the cache's lock. If no other deploy is using the cache, delete the least
        recently used entries until the rest fit, except those that this deploy has used.
        """
        if self._lock is None:
            return
        with self._lock, contextlib.suppress(OSError):  # Then a later deploy will tidy up.
            fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            self._evict()
            for each in self.folder.glob(f"{_UNFINISHED}*"):
                remove_tree(each)
        self._lock = None
        self._in_use.clear()

    def _evict(self) -> None:
        entries = (it for it in self.folder.glob("[!.]*") if not it.name.startswith(_UNFINISHED))
        sizes = {each: self._size(each) for each in entries}
        total = sum(sizes.values())
        for old in sorted(sizes.keys() - self._in_use, key=lambda it: it.stat().st_mtime_ns):
            if total <= self._max_bytes:
                break
            self._record(old).unlink(missing_ok=True)
            old.rename(old.with_name(_UNFINISHED + old.name))
            total -= sizes[old]

    def _size(self, entry: Path) -> int:
        try:
            return int(self._record(entry).read_bytes())
        except FileNotFoundError, ValueError:
            return self._measure(entry)

    def _measure(self, entry: Path) -> int:
        """Return an entry's bytes on disk, and record them, so that no later deploy walks it."""
        found = (os.lstat(it.name, dir_fd=it.parent) for it in walk(entry))
        # Hard links share their blocks.
        size = 512 * sum({it.st_ino: it.st_blocks for it in found}.values())
        with contextlib.suppress(OSError):  # On a full disk, eviction must still go on.
            self._record(entry).parent.mkdir(exist_ok=True)
            self._record(entry).write_text(str(size))
        return size

    def _record(self, entry: Path) -> Path:
        return self.folder / _SIZES / entry.name
