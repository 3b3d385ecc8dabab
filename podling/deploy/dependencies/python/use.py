"""Guesses whether a project needs the virtual environment that happens to be active."""

import ast
import os
import re
import sys
import warnings
from collections.abc import Iterable, Iterator, Set
from pathlib import Path

from podling.deploy.model import Service

_SIGNS = "*.py", "*/*.py", "src/*/*.py", "pyproject.toml", "requirements*", "Pipfile", "setup.cfg"
_RUNS_OTHER_CODE = re.compile(
    rb"importlib|__import__|runpy|pkgutil|subprocess|os\.(system|popen|exec)"
)


def needs(directory: str, services: Iterable[Service], venv: str) -> bool:
    """Return whether a project seems to use the virtual environment `venv`.

    It does if it contains an environment, if a service's command names a program of `venv`, or if
    it has Python files.
    """
    project = Path(directory)
    if (project / ".venv/bin").is_dir() or Path(venv).is_relative_to(project):
        return True
    words = {
        word
        for service in services
        if service.build == directory
        for part in (
            *service.entrypoint,
            *service.command,
            *(service.healthcheck.command if service.healthcheck else ()),
        )
        for word in re.findall(r"[-\w.]+", part)
    }
    if any(os.path.isfile(f"{venv}/bin/{word}") for word in words):
        return True
    return any(next(project.glob(sign), None) for sign in _SIGNS)


def has_enough_without(directory: Path, words: Set[str], venv: Path) -> bool:
    """Return whether the project certainly uses only the standard library, and so does not need
    `venv`.

    `words` are the words of its services' commands.
    """
    offered = (*venv.glob("bin/*"), *venv.glob("lib/*/site-packages/*"))
    names = {each.name.partition(".")[0] for each in offered} - {"python", "python3"}
    if names & {word.partition(".")[0] for word in words}:
        return False
    try:
        sources = [*_sources(directory, words)]
        own = {it for each in sources for it in each.relative_to(directory).with_suffix("").parts}
        known = sys.stdlib_module_names | (own - names)
        return all(_imports_only(each.read_bytes(), known) for each in sources)
    except OSError, SyntaxError, ValueError, RecursionError:
        return False


def _sources(directory: Path, words: Set[str]) -> Iterator[Path]:
    """Yield the project's modules, and the Python scripts that its commands name."""
    for folder, below, files in directory.walk():
        below[:] = [each for each in below if each != "node_modules" and each[0] != "."]
        for name in files:
            if name.endswith(".py") or (name in words and _is_python_script(folder / name)):
                yield folder / name


def _is_python_script(path: Path) -> bool:
    with path.open("rb") as file:
        return re.match(rb"#!.*python", file.readline(200)) is not None


def _imports_only(source: bytes, modules: Set[str]) -> bool:
    if _RUNS_OTHER_CODE.search(source):
        return False
    with warnings.catch_warnings(action="ignore"):  # They are about the user's code.
        nodes = [*ast.walk(ast.parse(source))]
    imported = [it.name for node in nodes if isinstance(node, ast.Import) for it in node.names]
    imported += [it.module or "" for it in nodes if isinstance(it, ast.ImportFrom) and not it.level]
    return all(each.partition(".")[0] in modules for each in imported)
