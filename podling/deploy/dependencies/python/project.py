"""Chooses the file from which a project's packages are installed, and the Python for them."""

import re
from collections.abc import Iterator, Set
from pathlib import Path
from typing import Any, Final

from packaging.specifiers import SpecifierSet
from packaging.utils import canonicalize_name

from podling.cluster.platforms import Platform
from podling.deploy.dependencies.inputs import Inputs
from podling.deploy.dependencies.python import locked_wheels, project_files
from podling.deploy.dependencies.python.local_packages import LocalPackages
from podling.deploy.dependencies.python.own_package import OwnPackage
from podling.deploy.dependencies.python.pip_settings import PipSettings
from podling.deploy.dependencies.python.project_files import PYPROJECT
from podling.deploy.dependencies.python.sources import pdm, pipenv, poetry, uv_lock
from podling.deploy.dependencies.python.sources.pylock import Pylock
from podling.deploy.dependencies.python.sources.pyproject import Pyproject
from podling.deploy.dependencies.python.sources.requirements import Requirements
from podling.deploy.dependencies.python.sources.source import Source, names

_FILES: Final[dict[str, type[Source]]] = {
    "requirements.txt": Requirements,
    poetry.LOCK: poetry.Poetry,
    pipenv.LOCK: pipenv.Pipenv,
    pdm.LOCK: pdm.Pdm,
    "pylock.toml": Pylock,
}
_PACKAGES: Final = {
    "django-admin": "django",
    "ptw": "pytest-watch",
    "sphinx-build": "sphinx",
    "waitress-serve": "waitress",
    "watchmedo": "watchdog",
}
"""The packages of well-known programs that have another name."""


class PythonProject:
    """The Python requirements that the files of one directory declare.

    The constructor and the methods raise ValueError and OSError.
    """

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self.inputs = Inputs(directory, {directory / PYPROJECT, directory / "uv.toml"})
        self.local = LocalPackages(self.inputs)
        self._settings = project_files.toml(directory / PYPROJECT)
        self.package = OwnPackage(directory, self._settings)
        (file, kind), *others = self._sources()
        self.source = kind(file, directory, self._settings, self.local)
        try:
            self.source.read()
        except AttributeError, TypeError, KeyError:
            raise ValueError(f"its {file} is malformed; correct the file") from None
        self.unused_locks = [name for name, _ in others if "lock" in name]
        self.requirements = self.source.requirements
        """The project's direct requirements."""
        self.scripts = self.package.scripts | {self.source.tool} - {""}
        """The commands of the project's own package and of its tool."""
        is_needed = self.requirements or self.source.has_more or self.package.needs_installing
        self.file = file if is_needed else ""
        """The file from which to install, or "" if there is nothing to install."""
        self.adds_package = self.package.needs_installing and not self.source.installs_project
        """Whether the project's own package must be installed after what that file names."""
        if self.adds_package:
            self.local.link(directory)

    def pythons(self, platform: Platform, base: str = "") -> list[str]:
        """Return the cluster's Pythons that the project allows, such as `python3.14`, best first.

        If the Dockerfile's base image `base` names one of them, that one is preferred. Next come
        those for which a lock lists the most wheels, since compiling is slow and often fails.
        """
        pinned = self._pinned()
        limits = {file: each for file, each in self.source.pythons.items() if all(each)}
        usable = [each for each in platform.pythons if re.fullmatch(r"python3\.\d+", each)]
        allowed = [
            each
            for each in usable
            if pinned in ("", each)
            and all(_allows(it, platform.version_of(each)) for it in limits.values())
        ]
        if not allowed:
            asked = [f"{pinned} in .python-version"] if pinned else []
            asked += [f"Python {' or '.join(it)} in {file}" for file, it in limits.items()]
            raise ValueError(
                f"it asks for {' and '.join(asked)}, but the cluster has "
                f"{', '.join(map(platform.version_of, usable))}; install that Python on each "
                "machine, or change what the project asks for"
            )
        of_base = re.sub(r"(?:.*/)?python:(3\.\d+).*", r"python\1", base)
        first = of_base if of_base in allowed else allowed[0]
        is_listing = self.source.file in (poetry.LOCK, pdm.LOCK, "pylock.toml")
        lock = project_files.text(self._directory / self.source.file) if is_listing else ""

        def rank(python: str) -> tuple[int, ...]:
            # What does not install for one Python seldom installs for a newer one.
            older_by = int(first.partition(".")[2]) - int(python.partition(".")[2])
            return (
                python != of_base,
                locked_wheels.lacking(lock, python),
                older_by < 0,
                abs(older_by),
            )

        return sorted(allowed, key=rank)

    def tasks(self, tool: str) -> dict[str, Any]:
        """Return the commands that a tool's `run` knows by name."""
        if tool == "pipenv":
            return dict(project_files.toml(self._directory / pipenv.PIPFILE).get("scripts", {}))
        tools = self._settings.get("tool", {})
        return dict(tools.get("pdm", {}).get("scripts", {})) if tool == "pdm" else {}

    def pip_settings(self) -> PipSettings:
        """Return the settings of pip that apply. A uv.lock is installed with uv's alone."""
        return PipSettings({}) if self.source.tool == "uv" else PipSettings.read()

    def development_tools(self, words: Set[str]) -> set[str]:
        """Return the packages that commands with these words run, and only a group requires."""
        named = {canonicalize_name(_PACKAGES.get(each, each)) for each in words}
        return (set[str]().union(*self.source.groups.values()) & named) - names(self.requirements)

    def is_satisfied_by(self, venv: Path) -> bool:
        """Return whether a virtual environment has all of the project's direct requirements."""
        have = installed_versions(venv)
        wanted = [it for it in self.requirements if not it.marker or it.marker.evaluate()]
        if self.inputs.linked:
            wanted += project_files.requirements([self._settings.get("project", {}).get("name")])
        return bool(wanted) and all(
            (version := have.get(canonicalize_name(it.name)))
            and it.specifier.contains(version, prereleases=True)
            for it in wanted
        )

    def _sources(self) -> Iterator[tuple[str, type[Source]]]:
        """Yield the files that could be used, best first. The last one need not exist."""
        directory, project = self._directory, self._settings.get("project", {})
        workspace = uv_lock.find(directory)
        if workspace:
            yield workspace, uv_lock.UvLock
        yield from ((name, it) for name, it in _FILES.items() if (directory / name).is_file())
        tools: dict[str, Any] = self._settings.get("tool", {})
        if {"dependencies", "source"} & {*tools.get("poetry", ())}:
            yield PYPROJECT, poetry.Poetry
        if project and "source" in tools.get("pdm", ()):
            yield PYPROJECT, pdm.Pdm
        if not project.get("dependencies") and (directory / pipenv.PIPFILE).is_file():
            yield pipenv.PIPFILE, pipenv.Pipenv
        if not project and self.package.setup_file:
            yield self.package.setup_file, Pyproject
        yield PYPROJECT, Pyproject

    def _pinned(self) -> str:
        folders = self._directory, (self._directory / self.source.file).parent
        text = "\n".join(project_files.text(each / ".python-version") for each in folders)
        found = re.search(r"(?m)^(?:c?python[-@]?)?(\d\.\d+)", text)
        return f"python{found[1]}" if found else ""


def installed_versions(venv: Path) -> dict[str, str]:
    folders = venv.glob("lib/*/site-packages/*.dist-info")
    pairs = (each.name.removesuffix(".dist-info").partition("-") for each in folders)
    return {canonicalize_name(name): version for name, _, version in pairs}


def _allows(alternatives: list[str], version: str) -> bool:
    return any(SpecifierSet(each).contains(version, prereleases=True) for each in alternatives)
