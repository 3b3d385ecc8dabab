"""Finds the files of a project that git ignores or tracks.

Git is asked first. If it is not installed, distrusts the repository or finds none, this module
reads the ignore files itself. It never uses the configuration of a distrusted repository, which can
name programs to run.
"""

import functools
import os
import re
import subprocess
import tempfile
from collections import defaultdict
from collections.abc import Callable, Iterable, Set
from pathlib import Path
from typing import Final

from podling.deploy.packing import ignore_patterns
from podling.deploy.packing.ignore_patterns import Rule

_KEPT_VARIABLES: Final = ("GIT_CONFIG_", "GIT_EXEC_PATH")
_EXCLUDES_FILE: Final = re.compile(r'(?im)^[^#;\n]*\bexcludesfile\s*=[ \t]*("[^"\n]*"|[^#;\n]*)')


def without_ignored(project: Path, paths: Iterable[Path], top: Path | None = None) -> set[Path]:
    """Return the paths that git does not ignore. Raises ValueError if that cannot be known.

    Outside a repository, the ignore files from `top` down apply.
    """
    return {*map(Path, IgnoredFiles(project, top).without(map(str, paths)))}


class IgnoredFiles:
    """Filters out the paths that git ignores, and caches git's index and rules between calls.

    Paths are strings, since `Path` would take most of the time for a large project.
    """

    def __init__(self, project: Path, top: Path | None) -> None:
        self._project = str(project)
        self._top = top
        self._inside = os.path.join(project, "")
        self._repositories: dict[str, str] = {}
        self._tracked = functools.cache(_tracked_and_parents)
        self._by_files = functools.cache(_by_files)

    def without(self, paths: Iterable[str]) -> set[str]:
        by_repository = defaultdict(set)
        for path in paths:
            by_repository[self._repository_of(path.rpartition("/")[0])].add(path)
        kept = set()
        for repository, files in by_repository.items():
            if repository == self._project or self.without([repository]):
                kept |= files - self._ignored(Path(repository), files)
        return kept

    def _repository_of(self, folder: str) -> str:
        """Return the root of the git submodule that contains a folder, or the project's directory
        if it is in none.
        """
        if folder not in self._repositories:
            found = folder
            while found.startswith(self._inside) and not os.path.exists(f"{found}/.git"):
                found = found.rpartition("/")[0]
            self._repositories[folder] = found if found.startswith(self._inside) else self._project
        return self._repositories[folder]

    def _ignored(self, directory: Path, paths: Set[str]) -> set[str]:
        top = self._top
        own = top if top and directory.is_relative_to(top) else directory
        if not (root := _repository(directory)):
            return {*filter(self._by_files(own, directory), paths)}
        # Git searches its whole index for each path that it is asked about.
        if not (paths := paths - self._tracked(root)):
            return set()
        asked = "\0".join([str(directory), *paths])
        if (listed := _git(directory, "check-ignore", "--stdin", "-z", text=asked)) is None:
            return {*filter(self._by_files(root, directory), paths)}
        found = {*filter(None, listed.split("\0"))}
        if str(directory) not in found or directory == root:
            return found
        # Whoever names an ignored directory wants its files.
        return {*filter(self._by_files(max(own, root), directory), paths)}


def tracked(directory: Path) -> set[Path]:
    """Return the files at or below a path that git is known to track."""
    paths = map(Path, _tracked(root)) if (root := _repository(directory)) else ()
    return {path for path in paths if path.is_relative_to(directory)}


def read_rules(file: Path, parse: Callable[[str], list[Rule]]) -> list[Rule]:
    """Return the rules of an ignore file, if it exists. Raises ValueError."""
    try:
        return parse(os.fsdecode(file.read_bytes())) if os.path.lexists(file) else []
    except (OSError, ValueError) as error:
        reason = error.strerror if isinstance(error, OSError) else error
        raise ValueError(f"nothing is packed, because {file} cannot be applied: {reason}") from None


def _tracked(root: Path) -> list[str]:
    if (listed := _git(root, "ls-files", "-z")) is None:
        with tempfile.TemporaryDirectory(prefix="podling-git-") as empty:
            plain = {"GIT_CONFIG_GLOBAL": os.devnull, "GIT_CONFIG_NOSYSTEM": "1"}
            _git(Path(empty), "init", "-q", "--bare", "--template=", variables=plain)
            plain["GIT_INDEX_FILE"] = str(_git_directory(root) / "index")
            listed = _git(Path(empty), "--git-dir=.", "ls-files", "-z", variables=plain)
    prefix = os.path.join(root, "")
    return [prefix + name for name in (listed or "").split("\0") if name]


def _tracked_and_parents(root: Path) -> set[str]:
    found, level = set[str](), set(_tracked(root))
    while level:
        found |= level
        level = {path.rpartition("/")[0] for path in level} - found
    return found


def _by_files(root: Path, directory: Path) -> Callable[[str], bool]:
    """Return a function that tells whether a path is ignored, by the ignore files from `root` down.

    Rules that exclude `directory` itself are skipped, since the user has asked for its files.
    """
    general, own_path = [_users_ignore_file()], str(directory)
    if os.path.exists(root / ".git"):
        own = _git_directory(root)
        general.append(own / _text(own / "commondir").strip() / "info/exclude")

    @functools.cache
    def rules(folder: Path) -> list[tuple[int, Rule]]:
        """Return the gitignore rules that apply in a folder. Each comes with the length of its own
        directory's path, which is cut from a path before matching.
        """
        files = [*filter(os.path.exists, general)] if folder == root else []
        start = len(str(folder).rstrip("/")) + 1
        way = [
            str(each)[start:] for each in (directory, *directory.parents) if folder in each.parents
        ]
        return [
            *(() if folder == root else rules(folder.parent)),
            *(
                (start, rule)
                for file in (*files, folder / ".gitignore")
                for rule in read_rules(file, ignore_patterns.of_git)
                if not (rule.excludes and any(map(rule.matches, way)))
            ),
        ]

    @functools.cache
    def of_folder(folder: str) -> list[tuple[int, Rule]] | None:
        """Return the gitignore rules that apply in a folder in reverse order, or None if the folder
        itself is ignored.
        """
        return None if is_ignored(folder, is_parent=True) else rules(Path(folder))[::-1]

    def is_ignored(path: str, is_parent: bool = False) -> bool:
        if path == own_path:
            return False
        if (last_first := of_folder(path.rpartition("/")[0] or "/")) is None:
            return True
        for start, rule in last_first:
            if rule.expression.fullmatch(path, start) and (
                is_parent
                or not rule.only_directories
                or (os.path.isdir(path) and not os.path.islink(path))
            ):
                return rule.excludes
        return False

    return is_ignored


def _users_ignore_file() -> Path:
    home = Path(os.path.expanduser("~"))
    folder = Path(os.environ.get("XDG_CONFIG_HOME") or home / ".config", "git")
    name = _git(Path("/"), "config", "--includes", "--path", "core.excludesFile")
    if name is None:  # Git is missing, or one of these files has a mistake.
        for file in (Path("/etc/gitconfig"), folder / "config", home / ".gitconfig"):
            if "[include]" in (text := _text(file)).lower():
                raise ValueError(
                    f"nothing is packed, because {file} may lead to an ignore file, and git "
                    "cannot read it; see why with: git config --list"
                )
            name = [name, *_EXCLUDES_FILE.findall(text)][-1]
    return Path(os.path.expanduser((name or "").strip().strip('"')) or folder / "ignore")


def _repository(directory: Path) -> Path | None:
    folders = (directory, *directory.parents)
    return next((each for each in folders if os.path.exists(each / ".git")), None)


def _git_directory(root: Path) -> Path:
    """Return a repository's git directory. In a worktree or a submodule, the file
    `.git` names it.
    """
    return root / (_text(root / ".git").removeprefix("gitdir:").strip() or ".git")


def _text(file: Path) -> str:
    try:
        return os.fsdecode(file.read_bytes())
    except OSError:
        return ""


def _git(
    directory: Path, *arguments: str, text: str = "", variables: dict[str, str] | None = None
) -> str | None:
    """Return git's output, or None if it fails or warns, as it does about an unreadable file."""
    # A hook's variables, such as GIT_DIR, would lead to another repository.
    inherited = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith("GIT_") or name.startswith(_KEPT_VARIABLES)
    }
    try:
        done = subprocess.run(
            ["git", "-C", directory, *arguments],
            input=os.fsencode(text),
            env=inherited | (variables or {}),
            capture_output=True,
            check=False,
        )
    except OSError:
        return None
    return os.fsdecode(done.stdout) if done.returncode in (0, 1) and not done.stderr else None
