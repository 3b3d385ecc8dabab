"""Guesses from their commands whether the services of a directory run Python or Node.js.

Many projects have a lock file only for their development tools, and deploying them should not need
to download anything.
"""

import contextlib
import re
from collections.abc import Iterable, Iterator, Mapping, Set
from pathlib import Path
from typing import Any, Final

from podling.deploy.dependencies.node_workspace import Workspace
from podling.deploy.model import Service
from podling.deploy.settings import Settings

PYTHON, NODE, OTHER = "Python", "Node.js", "other"
SCRIPT_MAX: Final = 1 << 16
_COMPILED: Final = "\0compiled"
"""A marker that is added to a command's words if the command names a compiled program."""
_SIGNS: Final = {
    PYTHON: re.compile(
        r"(python|pypy)[\d.]*|.*\.py|uv|(g|uv)icorn|hypercorn|daphne|granian|uwsgi|waitress-serve"
        r"|flask|fastapi|django-admin|celery|alembic|streamlit"
    ),
    NODE: re.compile(r"node|np[mx]|yarn|pnpm|bun|.*\.([cm]?js|ts)"),
    OTHER: re.compile(rf"{_COMPILED}|go|golang|java|ruby|bundle|php|perl|dotnet|busybox|nginx"),
}
_WORD: Final = re.compile(r"[-\w./:]+")
_PRELOADED: Final = re.compile(
    r"(?<![-\w])(?:-r|--require|--import|--(?:experimental-)?loader)[= ]+['\"]?"
    r"(?:(?:\./)?node_modules/)?((?:@[-\w.]+/)?\w[-\w.]*)"
)
_RUNNERS: Final = {"npm", "yarn", "pnpm"}
_IN_ALL_MEMBERS: Final = {
    "workspaces",
    "--workspaces",
    "-ws",
    "--recursive",
    "turbo",
    "lerna",
    "nx",
}


class Usage:
    def __init__(
        self, directory: Path, services: Iterable[Service], settings: Settings | None = None
    ) -> None:
        self._directory = directory
        self._manifests: dict[Path, dict[str, Any]] = {}
        with contextlib.suppress(OSError, ValueError, AttributeError, TypeError):
            self._manifests = Workspace(directory).manifests
        own = [each for each in services if each.build == str(directory)]
        variables = [settings.values(each.name) for each in own] if settings else []
        self.is_development = any(each.get("NODE_ENV") == "development" for each in variables)
        options = " ".join(each.get("NODE_OPTIONS", "") for each in variables)
        self.preloaded: set[str] = {*_PRELOADED.findall(options)}
        """The packages that the commands have Node.js load first, as with `--import tsx`."""
        self._services = [self._words_of(each) for each in own]
        self.words = set[str]().union(*self._services)
        """The base names of all words in the services' commands, and in the scripts that those run.
        """

    def may_run(self, language: str, programs: Mapping[str, Set[str]]) -> bool:
        """Return whether any service may run `language`. One whose command is unknown may run any.

        `programs` has, for each language, the names of the programs that its packages install.
        """
        for words in self._services:
            found = {it for it, sign in _SIGNS.items() if any(map(sign.fullmatch, words))}
            found |= {it for it, names in programs.items() if words & names}
            if language in found or not found:
                return True
        return False

    def _words_of(self, service: Service) -> set[str]:
        check = service.healthcheck.command if service.healthcheck else ()
        base = re.sub(".*/|[:@].*", "", service.base)
        new = {*self._read(" ".join([*service.entrypoint, *service.command, *check, base]))}
        seen = set[str]()
        while new:
            seen |= new
            paths = (each.removeprefix(f"{service.code_at}/") for each in new)
            new = {word for each in paths for word in self._within(each)}
            if seen & _RUNNERS:
                new.update(self._read(" ".join(self._scripts(seen))))
            new -= seen
        return {each.rpartition("/")[2] for each in seen}

    def _read(self, commands: str) -> list[str]:
        """Return the words of some commands, and note the packages that they preload."""
        self.preloaded.update(_PRELOADED.findall(commands))
        return _WORD.findall(commands)

    def _scripts(self, words: Set[str]) -> Iterator[str]:
        """Yield the scripts that `words` name, also those of the workspace members they name."""
        names = {each.rstrip("./").rpartition("/")[2] for each in words}
        is_for_all = words & _IN_ALL_MEMBERS or {"pnpm", "-r"} <= words
        for path, manifest in self._manifests.items():
            is_named = is_for_all or {path.name, str(manifest.get("name")).split("/")[-1]} & names
            is_run = path == self._directory or (is_named and self._directory in path.parents)
            if is_run and isinstance(scripts := manifest.get("scripts"), dict):
                yield from (
                    str(it) for at, it in scripts.items() if {at, at.removeprefix("pre")} & words
                )

    def _within(self, word: str) -> Iterator[str]:
        """If `word` names a shell script of the project, yield the script's words. If it names
        another script, yield those of its `#!` line.
        """
        path = self._directory / word.lstrip("/")
        with contextlib.suppress(OSError):
            if not path.is_file():
                return
            with path.open("rb") as file:
                text = file.read(SCRIPT_MAX).decode(errors="replace")
            first = text.partition("\n")[0]
            if text.startswith("\x7fELF"):
                yield _COMPILED
            elif word.endswith(".sh") or re.match(r"#!.*\b(ba|da|a|z)?sh\b", first):
                yield from self._read(re.sub(r"(?m)^\s*#.*", "", text))
            elif first.startswith("#!"):
                yield from self._read(first)
