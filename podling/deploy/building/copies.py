"""A scratch copy of a directory's packed files, and what a build has changed in it."""

import hashlib
import os
import re
import shutil
import stat
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path
from typing import Final

from podling.deploy.packing import packed_files
from podling.deploy.packing.built_files import BuiltFiles
from podling.deploy.packing.packed_files import Entry
from podling.node.runtime.packed_label import APP

_MODULES: Final = "node_modules"
_INTERMEDIATE: Final = re.compile(
    r"(.*/)?(__pycache__|\.gradle|\.turbo|\.parcel-cache|\.(next|angular)/cache|\.npmrc"
    r"|node_modules/\.(cache|vite|vite-temp|tmp)"
    r"|target/([^/]+/)?(debug|release)/(deps|build|incremental|\.fingerprint))"
)
"""Matches the caches and intermediate files of common build tools, which no pod needs."""


def relative(entry: Entry) -> str:
    return entry.name.removeprefix(f"{APP}/")


def digest(entries: Sequence[Entry], root: Path) -> str:
    """Return a hash of the files of `entries`, as they are in the directory `root`."""
    whole = hashlib.sha256()
    for entry in entries:
        content, is_program = entry.link, False
        if entry.status:
            with (root / relative(entry)).open("rb") as file:
                content = hashlib.file_digest(file, "sha256").hexdigest()
            is_program = bool(entry.status.st_mode & stat.S_IXUSR)
        whole.update(ascii((entry.name, content, is_program)).encode())
    return whole.hexdigest()


class Copy:
    """The files of `entries` in the new directory `path`. Methods raise OSError."""

    def __init__(self, entries: Sequence[Entry], path: Path) -> None:
        self.path = path
        self._before: dict[str, tuple[int, ...]] = {}
        self._skipped: set[str] = set()
        path.mkdir()
        for entry in entries:
            target = path / relative(entry)
            target.parent.mkdir(parents=True, exist_ok=True)
            if entry.link:
                target.symlink_to(entry.link)
            elif entry.status:
                shutil.copyfile(entry.source, target)
                target.chmod(0o755 if entry.status.st_mode & stat.S_IXUSR else 0o644)

    def begin(self, packed_modules: Collection[str]) -> None:
        """Note the state before the build. A `node_modules` that is there now only serves the
        build, unless `packed_modules` has its path.
        """
        for folder, below, _ in self.path.walk():
            if _MODULES in below:
                below.remove(_MODULES)
                self._skipped.add(str((folder / _MODULES).relative_to(self.path)))
        self._skipped -= {*packed_modules}
        self._before = dict(self._stamps(""))

    def move(self, source: str, target: str) -> None:
        """Do what a Dockerfile's `COPY` of the build's output `source` to `target` does."""
        found, place = self.path / source, self.path / target
        if found.is_dir():
            ignored = shutil.ignore_patterns(_MODULES)  # The pods get the installed one.
            shutil.copytree(found, place, ignore=ignored, dirs_exist_ok=True)
        elif found.exists():
            place = place / found.name if place.is_dir() else place
            place.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(found, place)

    def store_changes(self, built: BuiltFiles) -> None:
        """Move the files that are new or changed since `begin` into `built`."""
        after = dict(self._stamps(""))
        changed = [name for name, stamp in after.items() if self._before.get(name) != stamp]
        for name in changed:
            source, target = self.path / name, built.folder / name
            target.parent.mkdir(parents=True, exist_ok=True)
            if not source.is_symlink():
                source.rename(target)
            elif (link := source.readlink()).is_relative_to(self.path):
                target.symlink_to(os.path.relpath(link, source.parent))
            else:
                target.symlink_to(link)
        # What a build removes from the development dependencies, the pods may still need.
        built.save(it for it in self._before.keys() - after.keys() if f"{_MODULES}/" not in it)

    def _stamps(self, prefix: str) -> Iterator[tuple[str, tuple[int, ...]]]:
        with os.scandir(self.path / prefix) as listing:
            found = [*listing]
        for each in found:
            name = prefix + each.name
            is_left_out = name in self._skipped or packed_files.is_secret_name(each.name)
            if is_left_out or _INTERMEDIATE.fullmatch(name):
                continue
            if each.is_dir(follow_symlinks=False):
                yield from self._stamps(f"{name}/")
            elif each.is_symlink() or each.is_file():
                status = each.stat(follow_symlinks=False)
                yield name, (status.st_ino, status.st_size, status.st_ctime_ns)
