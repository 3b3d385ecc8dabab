"""Finds the edits in a project by polling: each scan of its files is compared with the one before.

Notifications would be cheaper, but they fail silently. inotify runs out of watches, overflows its
queue, reports a linked directory under only one of its names, and sees nothing on NFS or in a
folder that is shared with a VM.
"""

import contextlib
import fnmatch
import os
import re
import stat
from collections.abc import Callable, Collection, Iterator
from pathlib import Path
from typing import NamedTuple

from podling.deploy.packing import ignored_files
from podling.node.images.mapped_images import MappedImage

FILES_MAX = 200_000
_TOOLS = ".git .hg .svn .jj .idea .vscode .tox .venv .hypothesis .*_cache __pycache__ *.py[co]"
_EDITORS = (
    "*~ .*.sw[a-px] .sw[a-px] *.swp 4913 .#* #*# flycheck_* *_flymake.* *.kate-swp *___jb_*___ "
    ".goutputstream-* .~lock.* *.crswap *.vsctmp *.tmp *.tmp.[0-9]* *.bak *.bck *.save .*.kak.* "
    ".DS_Store ._* .nfs0* .fuse_hidden*"
)
_NO_SOURCE = re.compile("|".join(map(fnmatch.translate, f"{_TOOLS} {_EDITORS}".split())))
_PACKAGES = "node_modules"
_GIT_RULES = ".git/index", ".git/info/exclude"


class Stamp(NamedTuple):
    """The fields of a file's `stat` result by which an edit is detected."""

    inode: int
    size: int
    modified: int
    changed: int


Stamps = dict[str, Stamp]


class SourceFiles:
    """Scans the files of a mapped image for edits: those in its project, in directories that the
    project links to, and those that its command names.
    """

    def __init__(self, image: MappedImage, cluster: Path, warn: Callable[[str], None]) -> None:
        """`warn` is called with a message about each path that a scan cannot or will not watch."""
        self._project = image.project
        self._excluded = {str(cluster), image.venv}
        self._warn = warn
        self._named = {os.path.normpath(Path(image.project, word)) for word in _words(image)}
        self._roots: list[Path] = []
        """The project and the directories that it links to. Git's ignore rules apply within each.
        """
        self._is_ignored: dict[str, bool] = {}
        """A cache of whether git ignores each directory. It is cleared when an ignore file changes.
        """
        self._rules: Stamps = {}

    def scan(self) -> Stamps:
        found: Stamps = {}
        seen: set[str] = set()
        targets = [self._project]
        self._roots = []
        while targets:
            root = targets.pop()
            if root in seen or any(map(Path(root).is_relative_to, filter(None, self._excluded))):
                continue
            self._roots.append(Path(root))
            level = [root]
            while level:
                seen.update(level)
                inner = [each for folder in level for each in self._list(folder, found, targets)]
                level = self._not_ignored(root, set(inner) - seen - self._excluded)
        rules = {path: stamp for path, stamp in found.items() if path.endswith("/.gitignore")}
        rules |= _stamps([os.path.join(self._project, each) for each in _GIT_RULES])
        if rules != self._rules:
            self._is_ignored.clear()
            self._rules = rules
        return found | _stamps(self._named)

    def edited(self, before: Stamps, after: Stamps) -> set[Path]:
        """Return the files that differ between two scans, except those that git ignores."""
        differing = {path for path, _ in before.items() ^ after.items()}
        kept = set(map(Path, differing & self._named))
        rest = set(map(Path, differing))
        for root in sorted(self._roots, reverse=True):
            if inside := {path for path in rest if path.is_relative_to(root)}:
                kept |= _not_ignored(root, inside)
                rest -= inside
        return kept

    def _list(self, folder: str, found: Stamps, targets: list[str]) -> Iterator[str]:
        """Scan one folder, and yield its subdirectories. The `stat` results of its files are added
        to `found`, and the folders that its symbolic links lead to are added to `targets`.
        """
        if len(found) > FILES_MAX:
            self._warn(
                f"only the first {FILES_MAX:,} files are watched; add folders without source code "
                "to .gitignore"
            )
            return
        files = []
        for entry in self._entries(folder):
            if _NO_SOURCE.match(entry.name):
                continue
            if entry.name == _PACKAGES:
                targets += self._workspaces(entry.path)
            elif entry.is_dir(follow_symlinks=False):
                yield entry.path
            elif entry.is_symlink() and os.path.isdir(entry):
                if self._not_ignored(str(self._roots[-1]), {entry.path}):
                    targets += self._target(entry.path)
                    found |= _stamps([entry.path], os.lstat)
            else:
                files.append(entry.path)
        found |= _stamps(files)

    def _entries(self, folder: str) -> list[os.DirEntry[str]]:
        try:
            with os.scandir(folder) as entries:
                return list(entries)
        except FileNotFoundError, NotADirectoryError:
            return []
        except OSError as error:
            self._warn(f"not watching {folder}: {error.strerror}")
            return []

    def _workspaces(self, packages: str) -> Iterator[str]:
        """Yield the local packages that npm, Yarn or pnpm has symlinked into a `node_modules`, such
        as workspaces.
        """
        for entry in self._entries(packages):
            if entry.is_symlink():
                yield from (it for it in self._target(entry.path) if f"/{_PACKAGES}/" not in it)
            elif entry.name.startswith("@"):
                yield from self._workspaces(entry.path)

    def _target(self, link: str) -> list[str]:
        target = os.path.realpath(link)
        if Path(target) in Path(self._project).parents:
            self._warn(f"not watching {link}, which leads to a directory above the project")
            return []
        return [target]

    def _not_ignored(self, root: str, folders: set[str]) -> list[str]:
        if new := folders - self._is_ignored.keys():
            kept = set(map(str, _not_ignored(Path(root), set(map(Path, new)))))
            self._is_ignored |= {each: each not in kept for each in new}
            for each in sorted(new - kept):
                self._warn(
                    f"not watching {os.path.relpath(each, self._project)}, which git ignores"
                )
        return sorted(each for each in folders if not self._is_ignored[each])


def _words(image: MappedImage) -> set[str]:
    """Return the words in an image mapping's commands that could be file names, including those
    inside `sh -c`.
    """
    words = {word for command in (image, *image.paths.values()) for word in command}
    return words | {part for word in words for part in re.split(r"""[\s;&|'"]+""", word)}


def _stamps(paths: Collection[str], look: Callable[[str], os.stat_result] = os.stat) -> Stamps:
    """Return the `Stamp` of each regular file and link. Sockets, pipes and devices are skipped."""
    found = {}
    for path in paths:
        with contextlib.suppress(OSError):
            it = look(path)
            if stat.S_ISREG(it.st_mode) or stat.S_ISLNK(it.st_mode):
                found[path] = Stamp(it.st_ino, it.st_size, it.st_mtime_ns, it.st_ctime_ns)
    return found


def _not_ignored(root: Path, paths: set[Path]) -> set[Path]:
    """Return the paths that git does not ignore, or all of them if an ignore file is invalid."""
    try:
        return ignored_files.without_ignored(root, paths)
    except ValueError:
        return paths
