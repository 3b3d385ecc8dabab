"""Guesses from their commands whether the services of a directory run Python or Node.js.

Many projects have a lock file only for their development tools, and deploying them should not need
to download anything.
"""

import contextlib
import json
import re
from collections.abc import Iterable, Iterator, Mapping, Set
from pathlib import Path
from typing import Final

from podling.deploy.model import Service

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


class Usage:
    def __init__(self, directory: Path, services: Iterable[Service]) -> None:
        self._directory = directory
        self._scripts: dict[str, str] = {}
        with contextlib.suppress(OSError, ValueError, LookupError, TypeError):
            self._scripts = dict(json.loads((directory / "package.json").read_bytes())["scripts"])
        self._services = [self._words_of(it) for it in services if it.build == str(directory)]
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
        new = {*_WORD.findall(" ".join([*service.entrypoint, *service.command, *check, base]))}
        seen = set[str]()
        while new:
            seen |= new
            paths = (each.removeprefix(f"{service.code_at}/") for each in new)
            new = {word for each in paths for word in self._within(each)}
            if seen & {"npm", "yarn", "pnpm"}:
                named = (
                    it for at, it in self._scripts.items() if {at, at.removeprefix("pre")} & seen
                )
                new.update(_WORD.findall(" ".join(map(str, named))))
            new -= seen
        return {each.rpartition("/")[2] for each in seen}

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
                yield from _WORD.findall(re.sub(r"(?m)^\s*#.*", "", text))
            elif first.startswith("#!"):
                yield from _WORD.findall(first)
