"""Chooses which files of a project and its environments are packed, and their paths below /app."""

import operator
import os
import re
from collections import defaultdict, deque
from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from pathlib import Path
from typing import Final, NamedTuple

from podling.aiokit.text.terminal_text import one_line
from podling.deploy.packing import ignore_patterns, ignored_files, url_logins
from podling.node.images.layers import WHITEOUT
from podling.node.runtime import project_files
from podling.node.runtime.packed_label import APP
from podling.node.runtime.shim.isolation import credentials

BATCH: Final = 5000
"""Roughly how many paths are passed to one call of `git check-ignore`."""
EXAMPLES: Final = 3
_WHITEOUT: Final = f"/{WHITEOUT}"
_ENV_FILE: Final = re.compile(r"\.env(\..*)?", re.DOTALL)
_EXAMPLE: Final = (".example", ".sample", ".template", ".dist")
_CREDENTIALS: Final = tuple(f"/{name}" for name in credentials.IN_A_HOME)
_CREDENTIAL: Final = re.compile(rf"(?:{'|'.join(map(re.escape, _CREDENTIALS))})(?=/|\Z)")
_OFTEN_OWN: Final = {".docker", ".npmrc"}
"""The names of files that may hold credentials, but that projects also use for ordinary settings,
such as `.npmrc`.

Such a file is packed only if git tracks it and it contains no password or token.
"""
_OF_INSTALLERS: Final = {".yarnrc", ".yarnrc.yml", "pip.conf", "pip.ini"} | {
    f"{each}.toml" for each in ("uv", "pdm", "poetry")
}
"""The names of files with an installer's settings. One that has a login is not packed."""
_OF_POETRY: Final = re.compile(rb"http-basic|pypi-token")
"""Tells Poetry's `auth.toml` from an application's own file of that name."""
_LOGIN: Final = re.compile(
    rb"""(?m)^[^#;\n]*((_auth\w*|_password|\bpassword|npmAuth(Token|Ident))"""
    rb"""["']?[ =:]+(?![ =:]|["']?\$)\S"""
    rb"""|://[^/\s:]*:(?!\$)[^/\s]+@)|"auths\""""
)
_LFS_POINTER: Final = b"version https://git-lfs.github.com/spec/"
_LFS_SIZES: Final = range(120, 150)


class Entry(NamedTuple):
    """A file, symbolic link or directory to pack. A directory has neither `source` nor `link`."""

    name: str
    """The absolute path in the image."""
    source: str = ""
    status: os.stat_result | None = None
    content: bytes | None = None
    """What is packed instead of the bytes of `source`."""
    link: str = ""
    mode: int | None = None
    """The permission bits to give the entry in the image, or None for the defaults 644 and 755."""
    time: int | None = None
    """The modification time to give the entry in the image, or None for the fixed date that packed
    files normally get.
    """


class PackedFiles:
    """Lists the files of one project that go into its image, and notes what it leaves out.

    Methods raise OSError and ValueError.
    """

    def __init__(
        self,
        project: str,
        venv: str,
        cluster: Path | None,
        include: Sequence[Path],
        secrets: Sequence[str] = (),
        ignore_file: str = "",
        top: str = "",
    ) -> None:
        """`project`, `venv` and the paths in `include` must be absolute, and their parent
        directories must have no symbolic links.
        """
        self._top = Path(os.path.realpath(top or project))
        self._rules = (
            ignored_files.read_rules(Path(project, ignore_file), ignore_patterns.of_docker)
            if ignore_file
            else []
        )
        self._ignore_file = os.path.basename(ignore_file)
        self._project = project
        self._include = set(include)
        self._included = tuple(f"{path}/" for path in include)
        self._on_the_way = {str(parent) for path in include for parent in path.parents}
        own = os.path.realpath(cluster) if cluster else ""
        clusters = (own, *credentials.default_directories(), *credentials.of_other_clusters(own))
        self._secret = {*clusters, *map(os.path.realpath, secrets)}
        self._secret.update(map(str, project_files.credentials()))
        self._places = {project: APP}
        self.environments: dict[str, str] = {}
        """The path in the image of each `.venv` and `node_modules`, by its local path.

        It is complete once `of_project` has been iterated to its end.
        """
        if venv:
            self._places = {venv: self.place(venv) or f"{APP}/.venv", project: APP}
            self.environments[venv] = self._places[venv]
        self._remarks = defaultdict[str, list[str]](list)
        self._tracked: dict[Path, set[Path]] = {}
        self._why_incompatible: Callable[[Path], str] = lambda _: ""

    def choose_modules(
        self, installed: Mapping[str, str], why_incompatible: Callable[[Path], str]
    ) -> None:
        """Pack each directory in `installed` as the `node_modules` at the given path in the
        project.

        Any other `node_modules` is left out if `why_incompatible` returns a reason for it.
        """
        places = {directory: f"{APP}/{place}" for directory, place in installed.items()}
        self._places = places | self._places
        self.environments |= places
        self._why_incompatible = why_incompatible

    def place(self, path: str) -> str:
        """Return the path in the image that corresponds to a local path, or "" if that lies outside
        the packed directories.
        """
        for directory, place in self._places.items():
            end = len(directory)
            if path.startswith(directory) and path[end : end + 1] in ("", "/"):
                return place + path[end:]
        return ""

    def among(self, paths: Set[str]) -> set[str]:
        """Return the given local paths that would be in the image. A directory counts if any file
        in it would.
        """
        missing = {place: path for path in paths if (place := self.place(path))}
        known = set(missing.values())

        def is_wanted(path: str) -> bool:
            place = self.place(path)
            return any(_is_in(place, each) or _is_in(each, place) for each in missing)

        for entry in self.of_project(is_wanted):
            is_environment = entry.name in self.environments.values()
            for place in [*missing]:
                if _is_in(entry.name, place) or (is_environment and _is_in(place, entry.name)):
                    del missing[place]
        return known - set(missing.values())

    def of_project(self, is_wanted: Callable[[str], bool] = bool) -> Iterator[Entry]:
        """Yield the project's files, level by level. Like git, this skips empty directories."""
        yield Entry(APP)
        waiting = deque([self._project])
        ignored = ignored_files.IgnoredFiles(Path(self._project), self._top)
        while waiting:
            batch: list[os.DirEntry[str]] = []
            while waiting and len(batch) < BATCH:
                listed = self._listed(waiting.popleft())
                batch += [it for it in listed if is_wanted(it.path) and self._is_of_project(it)]
            kept = ignored.without(each.path for each in batch)
            for found in batch:
                path = found.path
                is_included = f"{path}/".startswith(self._included)
                is_named = is_included or path in self._on_the_way
                if not (is_named or path in kept):
                    self._leave_out("what git ignores (add it with --include)", found.path)
                elif self._rules and not is_named and self._is_excluded(found):
                    reason = f"what {self._ignore_file} excludes (add it with --include)"
                    self._leave_out(reason, found.path)
                elif not found.is_dir(follow_symlinks=False):
                    if entry := self._entry(found):
                        self._check_pointer(entry)
                        yield entry
                else:
                    waiting.append(found.path)
                    if is_included:
                        yield Entry(self.place(found.path))
        # The environments are mounted on these.
        yield from map(Entry, sorted(self.environments.values()))

    def of_environment(self, directory: str, skipped: re.Pattern[str]) -> Iterator[Entry]:
        """Yield an environment's files, without those whose path in it matches `skipped`."""
        waiting = [directory]
        while waiting:
            yield Entry(self.place(waiting[-1]))
            for found in self._listed(waiting.pop()):
                if skipped.fullmatch(found.path, len(directory) + 1) or self._is_secret(found):
                    continue
                if found.path.endswith(_CREDENTIALS) and found.name not in _OFTEN_OWN:
                    self._leave_out("what may hold secrets", found.path)
                    continue
                if found.is_dir(follow_symlinks=False):
                    waiting.append(found.path)
                elif entry := self._entry(found):
                    yield entry

    def notes(self) -> list[str]:
        """Return notes for the user about the files that were left out or will not work."""
        notes = []
        for remark, paths in self._remarks.items():
            more = " and more" if len(paths) > EXAMPLES else ""
            notes.append(f"{remark}: {', '.join(map(one_line, paths[:EXAMPLES]))}{more}")
        return notes

    def _listed(self, directory: str) -> list[os.DirEntry[str]]:
        with os.scandir(directory) as listing:
            found = [each for each in listing if each.name != "__pycache__"]
        return sorted(found, key=operator.attrgetter("name"))

    def _is_of_project(self, found: os.DirEntry[str]) -> bool:
        if self.environments and self.place(found.path) in self.environments.values():
            if os.path.realpath(found.path) not in self.environments:
                self._leave_out(
                    "a .venv or node_modules that another environment replaces", found.path
                )
            return False
        if self._is_secret(found):
            return False
        if self._is_credential(found):
            self._leave_out("what may hold credentials (add it with --include)", found.path)
            return False
        if not found.is_dir(follow_symlinks=False):
            return True
        if found.name == "node_modules" and (why := self._why_incompatible(Path(found))):
            self._leave_out(f"what was installed for another system ({why})", found.path)
        elif found.name == "node_modules":
            self.environments[found.path] = self.place(found.path)
        elif os.path.exists(f"{found.path}/pyvenv.cfg"):
            self._leave_out(
                "other virtual environments (activate one to use it, unless there is a .venv)",
                found.path,
            )
        else:
            return True
        return False

    def _is_secret(self, found: os.DirEntry[str]) -> bool:
        if is_secret_name(found.name) or found.path in self._secret:
            self._leave_out("what may hold secrets", found.path)
            return True
        return False

    def _is_credential(self, found: os.DirEntry[str]) -> bool:
        """Return whether a file or directory probably holds credentials, and must be left out.

        `--include` overrides this only if it names the credential itself, not a directory above it.
        """
        if found.name == "auth.toml" and Path(found) not in self._include:
            return found.is_file() and _OF_POETRY.search(Path(found).read_bytes()) is not None
        if found.name in _OF_INSTALLERS and Path(found) not in self._include:
            return found.is_file() and _LOGIN.search(Path(found).read_bytes()) is not None
        if not (match := _CREDENTIAL.search(found.path, len(self._project))):
            return False
        path, credential = Path(found), Path(found.path[: match.end()])
        named = (each for each in self._include if each.is_relative_to(credential))
        if any(path.is_relative_to(each) or each.is_relative_to(path) for each in named):
            return False
        if credential.name not in _OFTEN_OWN:
            return True
        if credential not in self._tracked:
            self._tracked[credential] = ignored_files.tracked(credential)
        if not any(each.is_relative_to(path) for each in self._tracked[credential]):
            return True
        is_settings = found.name in (".npmrc", "config.json") and found.is_file()
        return is_settings and _LOGIN.search(path.read_bytes()) is not None

    def _is_excluded(self, found: os.DirEntry[str]) -> bool:
        path = found.path.removeprefix(f"{self._project}/")
        if not ignore_patterns.docker_excludes(self._rules, path):
            return False
        is_directory = found.is_dir(follow_symlinks=False)
        return not (is_directory and ignore_patterns.docker_may_keep_below(self._rules, path))

    def _check_pointer(self, entry: Entry) -> None:
        is_small = entry.status and entry.status.st_size in _LFS_SIZES
        if is_small and Path(entry.source).read_bytes().startswith(_LFS_POINTER):
            remark = "packed Git LFS pointers, not their files (run: git lfs pull)"
            self._remark(remark, entry.source)

    def _entry(self, found: os.DirEntry[str]) -> Entry | None:
        name = self.place(found.path)
        if _WHITEOUT in name:
            self._leave_out("names that an image cannot hold", found.path)
        elif found.is_file(follow_symlinks=False):
            status = found.stat(follow_symlinks=False)
            return Entry(name, found.path, status, self._without_logins(found.path))
        elif not found.is_symlink():
            self._leave_out("sockets, pipes and devices", found.path)
        elif target := self.place(_next_stop(found.path)):
            return Entry(name, link=os.path.relpath(target, os.path.dirname(name)))
        else:
            self._leave_out("links that leave the project", found.path)
        return None

    def _without_logins(self, path: str) -> bytes | None:
        content = url_logins.removed_from(path)
        if content is None or Path(path) in self._include:
            return None
        self._leave_out("the logins in URLs (keep them with --include)", path)
        return content

    def _leave_out(self, reason: str, path: str) -> None:
        self._remark(f"left out {reason}", path)

    def _remark(self, remark: str, path: str) -> None:
        paths, path = self._remarks[remark], path.removeprefix(f"{self._project}/")
        if len(paths) <= EXAMPLES and path not in paths:
            paths.append(path)


def is_secret_name(name: str) -> bool:
    """Return whether a file or directory of this name is never packed."""
    return name == ".git" or bool(_ENV_FILE.fullmatch(name) and not name.endswith(_EXAMPLE))


def _is_in(path: str, directory: str) -> bool:
    return f"{path}/".startswith(f"{directory}/")


def _next_stop(link: str) -> str:
    """Return the path that a symbolic link points to, without following a further link there."""
    parent, name = os.path.split(os.path.join(os.path.dirname(link), os.readlink(link)))
    return os.path.normpath(os.path.join(os.path.realpath(parent), name))
