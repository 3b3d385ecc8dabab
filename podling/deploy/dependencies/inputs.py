"""Hashes and copies the files that determine what uv or npm installs for a project."""

import hashlib
import os
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Final

from podling.deploy.packing import ignored_files

FORMAT: Final = 1
_NEVER_COPIED: Final = {".git", "node_modules", "__pycache__"}


@dataclass(slots=True)
class Inputs:
    """The files that an installation depends on, such as lock files and local packages.

    Methods raise OSError and ValueError.
    """

    project: Path
    paths: set[Path] = field(default_factory=set)
    """The files and directories whose content goes into the cache key. They need not exist."""
    linked: set[Path] = field(default_factory=set)
    """The project's own packages that are installed as links (editable), instead of being copied.
    """

    def key(self, *settings: object) -> str:
        """Return the cache key of an installation from these files with these settings."""
        # Only `linked` has absolute paths, so without it, all clones of a project get the same key.
        digest = hashlib.sha256(ascii((FORMAT, settings, sorted(self.linked))).encode())
        for path in filter(os.path.isfile, self._files()):
            with path.open("rb") as file:
                content = hashlib.file_digest(file, "sha256").hexdigest()
            digest.update(ascii((os.path.relpath(path, self.project), content)).encode())
        return digest.hexdigest()[:32]

    def copy(self, root: Path) -> Path:
        """Copy the project and its input files below `root`, and return the path of the project's
        copy.

        Each file keeps its whole absolute path below `root`, so that references such as `../lib`
        work.
        """
        project = _below(root, self.project)
        project.mkdir(parents=True)
        if self.linked and (self.project / ".git").exists() and shutil.which("git"):
            _clone(self.project, project)
        for path in filter(os.path.isfile, {*_sources(self.project, root), *self._files()}):
            _below(root, path).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(path, _below(root, path))
        return project

    def _files(self) -> Iterator[Path]:
        for path in sorted(self.paths):
            yield from _sources(path) if path.is_dir() else [path]


def _clone(project: Path, copy: Path) -> None:
    """Give the project's copy its git history, since many packages take their
    version from a tag.
    """
    plain = {name: it for name, it in os.environ.items() if not name.startswith("GIT_")}
    git = partial(subprocess.run, cwd=copy, env=plain, capture_output=True, check=False)
    if not git(["git", "clone", "--shared", "--no-checkout", project, "."]).returncode:
        git(["git", "read-tree", "HEAD"])


def _below(root: Path, path: Path) -> Path:
    return root / path.relative_to("/")


def _sources(top: Path, own: Path | None = None) -> Iterator[Path]:
    """Yield the files below `top` that git does not ignore, skipping the directory `own`."""
    level = [top]
    while level:
        found = sorted(it for each in level for it in each.iterdir())
        found = [it for it in found if it.name not in _NEVER_COPIED and it != own]
        kept = ignored_files.without_ignored(top, found)
        folders = {it for it in kept if it.is_dir() and not it.is_symlink()}
        level = [it for it in folders if os.access(it, os.R_OK) and not _is_venv(it)]
        yield from (it for it in found if it in kept and it not in folders)


def _is_venv(folder: Path) -> bool:
    return os.path.exists(folder / "pyvenv.cfg")
