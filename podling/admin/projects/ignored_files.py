"""Asks git which files of a project it ignores."""

import os
import shutil
import subprocess
import tempfile
from collections import defaultdict
from collections.abc import Collection, Iterable
from pathlib import Path

GIT_FAILED = 128


def without_ignored(project: Path, paths: Iterable[Path]) -> set[Path]:
    """Return the paths that git does not ignore; without git, all of them."""
    if not shutil.which("git"):
        return set(paths)
    by_repository = defaultdict(set)
    for path in paths:
        inner = (each for each in path.parents if project in each.parents)
        submodule = next((each for each in inner if os.path.exists(each / ".git")), None)
        by_repository[submodule or project].add(path)
    kept = set()
    for repository, files in by_repository.items():
        if repository == project or without_ignored(project, [repository]):
            kept |= files - _ignored(repository, files)
    return kept


def _ignored(directory: Path, paths: Collection[Path]) -> set[Path]:
    found = _check_ignore(directory, [directory, *paths])
    if found is None or (directory in found and not os.path.exists(directory / ".git")):
        # No repository covers it. An empty one makes git apply its .gitignore files anyway.
        with tempfile.TemporaryDirectory(prefix="podling-git-") as empty:
            subprocess.run(
                ["git", "init", "--bare", "--template=", empty], capture_output=True, check=False
            )
            found = _check_ignore(directory, paths, f"--git-dir={empty}", "--work-tree=.")
    return found or set()


def _check_ignore(directory: Path, paths: Iterable[Path], *options: str) -> set[Path] | None:
    done = subprocess.run(
        ["git", "-C", directory, *options, "check-ignore", "--stdin", "-z"],
        input=b"\0".join(map(bytes, paths)),
        capture_output=True,
        check=False,
    )
    if done.returncode == GIT_FAILED:
        return None
    return {Path(os.fsdecode(path)) for path in done.stdout.split(b"\0") if path}
