"""Finds dependencies and builds that a deploy does not handle, and that the commands need."""

import fnmatch
import os
import re
import shlex
import shutil
from collections.abc import Callable, Sequence, Set
from pathlib import Path
from typing import Final, NamedTuple

from podling.deploy.model import Service


class _Kind(NamedTuple):
    file: str
    step: str
    """The usual command that installs or builds it."""
    commands: str = ""
    """Matches the words of a command that needs the dependencies. It is empty for a compiler."""
    result: str = ""
    """The folder in which the dependencies can be packed."""


_KINDS: Final = (
    _Kind(
        "Gemfile",
        "bundle config set --local path vendor/bundle && bundle install",
        r"ruby|bundle|rails|rake|rackup|puma|unicorn|sidekiq|.*\.r[bu]",
        "vendor/bundle/",
    ),
    _Kind("composer.json", "composer install --no-dev", r"(heroku-)?php.*|.*\.php", "vendor/"),
    _Kind("mix.exs", "mix deps.get && mix compile", "mix|elixir", "deps/"),
    _Kind("go.mod", "go build -o bin/ ./..."),
    _Kind("Cargo.toml", "cargo build --release"),
    _Kind("pom.xml", "mvn -B -DskipTests package"),
    _Kind("build.gradle*", "./gradlew assemble"),
    _Kind("build.sbt", "sbt stage"),
    _Kind("*.csproj", "dotnet publish -o out"),
)
_PREFIX: Final = re.compile(r"\w+=.*|exec|env|(ba)?sh|-c")
_BUILT_IN: Final = "cd", "export", "source", ".", "set", "if", "for", "while"


def refuse(
    directory: Path, services: Sequence[Service], words: Set[str], files: Callable[[], Set[str]]
) -> None:
    """Raise ValueError if the services need something that only a tool like Bundler can make.

    `words` are the words of their commands, and `files()` the paths of the packed files.
    """
    for kind in _KINDS:
        if not (found := next(directory.glob(kind.file), None)):
            continue
        if kind.commands:
            is_used = any(re.fullmatch(kind.commands, each) for each in words)
            if not is_used or any(each.startswith(kind.result) for each in files()):
                continue
            problem = f"a deploy does not install the dependencies of {found.name}"
        elif missing := next(filter(None, (_missing(it, files()) for it in services)), ""):
            problem = f"it runs {missing}, which is not packed, and a deploy does not build "
            problem += found.name
        else:
            continue
        raise ValueError(
            f"{problem}. Name a build step, such as `build: {kind.step}` in the Procfile or under "
            "the service's `x-podling`, or build a Dockerfile with --build. If the cluster's "
            "machines have what it needs, add --no-install"
        )


def refuse_extras(services: Sequence[Service], folders: Sequence[Path]) -> None:
    """Raise ValueError if a service runs a program that only its Dockerfile installs.

    `folders` are those in which the pods find the programs of their dependencies.
    """
    path = ":".join([*map(str, folders), os.environ.get("PATH", os.defpath)])
    for service in services:
        program = _program(_words(service))
        is_extra = service.steps and program in service.steps.extras
        if is_extra and not shutil.which(program, os.F_OK, path):
            raise ValueError(
                f"it runs {program}, which only a `RUN` of its Dockerfile installs. Add that to "
                "the project's dependencies, or use --build. If the cluster's machines have it, "
                "add --no-install"
            )


def _words(service: Service) -> list[str]:
    try:
        return shlex.split(" ".join([*service.entrypoint, *service.command]))
    except ValueError:
        return []


def _program(words: Sequence[str]) -> str:
    return next((each for each in words if not _PREFIX.fullmatch(each)), "")


def _missing(service: Service, files: Set[str]) -> str:
    """Return the program or archive that a service runs, if it is missing."""
    program = _program(words := _words(service))
    if service.base or service.working_dir or program in _BUILT_IN:
        return ""  # A Dockerfile's command is checked when it is read.
    if "/" not in program and not shutil.which(program):
        is_installed = files & {"package.json", "pyproject.toml", "requirements.txt", "Pipfile"}
        return "" if is_installed else program
    archives = (
        part for each in words for part in each.split(":") if part.endswith((".jar", ".dll"))
    )
    for path in ([program] if "/" in program else []) + [*archives]:
        own = path.removeprefix(f"{service.code_at}/").removeprefix("./")
        if not (re.search(r"^/|\$|node_modules/|\.venv/", own) or fnmatch.filter(files, own)):
            return path
    return ""
