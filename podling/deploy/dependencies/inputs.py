"""The files that decide what an installer makes: their digest, and the copy in which it works."""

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
    """Methods raise OSError and ValueError."""

    project: Path
    paths: set[Path] = field(default_factory=set)
    """The files and directories whose content counts. They need not exist."""
    linked: set[Path] = field(default_factory=set)
    """The packages in the project to which the environment only refers."""

    def key(self, *settings: object) -> str:
        # Without links into it, all clones of a project share an environment.
        digest = hashlib.sha256(ascii((FORMAT, settings, sorted(self.linked))).encode())
        for path in filter(os.path.isfile, self._files()):
            with path.open("rb") as file:
                content = hashlib.file_digest(file, "sha256").hexdigest()
            digest.update(ascii((os.path.relpath(path, self.project), content)).encode())
        return digest.hexdigest()[:32]

    def copy(self, root: Path) -> Path:
        """Put each file at its whole path below `root`, so that `..` works. Return the project."""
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
    """Give the copy the project's history, since many packages take their version from a tag."""
    plain = {name: it for name, it in os.environ.items() if not name.startswith("GIT_")}
    git = partial(subprocess.run, cwd=copy, env=plain, capture_output=True, check=False)
    if not git(["git", "clone", "--shared", "--no-checkout", project, "."]).returncode:
        git(["git", "read-tree", "HEAD"])


def _below(root: Path, path: Path) -> Path:
    return root / path.relative_to("/")


def _sources(top: Path, own: Path | None = None) -> Iterator[Path]:
    """Yield the files that git does not ignore. `own` is the copy, which may lie among them."""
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
