"""Caches the environments that deploys have installed, each under a digest of its input files.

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

from podling.aiokit.files.file_trees import remove_tree
from podling.node import user_home

KEPT: Final = 10
_UNFINISHED: Final = "unfinished-"


class Cache:
    """The directory of installed environments in the user's cache.

    No process removes an entry while this object is open. Methods raise OSError.
    """

    def __init__(self) -> None:
        self._lock: IO[str] | None = None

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
        os.utime(path)
        return path

    def close(self) -> None:
        """Release the cache's lock. If no other deploy is using the cache, delete all but its KEPT
        newest environments.
        """
        if self._lock is None:
            return
        with self._lock, contextlib.suppress(OSError):  # Then a later deploy will tidy up.
            fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            entries = sorted(self.folder.glob("[0-9a-f]*"), key=lambda it: -it.stat().st_mtime_ns)
            for old in entries[KEPT:]:
                old.rename(old.with_name(_UNFINISHED + old.name))
            for each in self.folder.glob(f"{_UNFINISHED}*"):
                remove_tree(each)
        self._lock = None
