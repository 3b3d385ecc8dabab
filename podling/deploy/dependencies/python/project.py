"""Reads a project's required Python version and packages from its uv.lock, requirements.txt or
pyproject.toml. Resolving the packages is left to uv.
"""

import contextlib
import os
import re
import tomllib
from collections.abc import Iterable
from pathlib import Path
from typing import Any, Final
from urllib.parse import unquote

from packaging.requirements import InvalidRequirement, Requirement
from packaging.specifiers import SpecifierSet
from packaging.utils import canonicalize_name

from podling.aiokit.files import input_files
from podling.cluster.platforms import Platform
from podling.deploy.dependencies.inputs import Inputs
from podling.kube.encoding import config_files

LOCK, REQUIREMENTS, PYPROJECT = "uv.lock", "requirements.txt", "pyproject.toml"
_OF_A_PACKAGE: Final = PYPROJECT, "setup.py", "setup.cfg"
_OPTION: Final = re.compile(r"(--[-a-z]+|-[a-z])[ =]*(.*)")
_PATH: Final = re.compile(r"(?:[^@]*@ *)??(?:file:(?://)?)?([^\s\[;#@]+)(?:[\[;#].*| +[-;].*)?")


class PythonProject:
    """The Python requirements that the files of one directory declare.

    The constructor and the methods raise ValueError and OSError.
    """

    def __init__(self, directory: Path) -> None:
        self.inputs = Inputs(directory, {directory / PYPROJECT, directory / "uv.toml"})
        self.requirements: list[Requirement] = []
        """The project's direct requirements."""
        self.is_editable = True
        """Whether local packages can be installed as editable, because all lie in the packed
        directory.
        """
        self._directory = directory
        self._has_more = False
        self._settings = _toml(directory / PYPROJECT)
        self._project = self._settings.get("project", {})
        self._uv = self._settings.get("tool", {}).get("uv", {})
        self.is_package = bool(self._uv.get("package", "build-system" in self._settings))
        self.scripts = set(self._project.get("scripts", ()))
        present = (it for it in (LOCK, REQUIREMENTS, PYPROJECT) if (directory / it).is_file())
        self.file = next(present, "")
        """The file from which to install, or "" if there is nothing to install."""
        if self.file == REQUIREMENTS:
            self._read_requirements(directory / REQUIREMENTS)
        elif self._project or self.file == LOCK:
            self._read_project()
        if not (self.requirements or self._has_more):
            self.file = ""
        if not self.is_editable:
            self.inputs.paths |= self.inputs.linked
            self.inputs.linked = set()

    def python(self, platform: Platform, base: str = "") -> str:
        """Return the name of the cluster's Python to install for, such as `python3.14`.

        If the Dockerfile's base image `base` names a version that is allowed, that one is
        preferred.
        """
        pinned, wanted = self._pinned(), str(self._project.get("requires-python", ""))
        usable = [each for each in platform.pythons if re.fullmatch(r"python3\.\d+", each)]
        allowed = [
            each
            for each in usable
            if pinned in ("", each)
            and SpecifierSet(wanted).contains(platform.version_of(each), prereleases=True)
        ]
        if not allowed:
            asked = []
            if pinned:
                asked.append(f"{pinned} in .python-version")
            if wanted:
                asked.append(f"Python {wanted} in {PYPROJECT}")
            raise ValueError(
                f"it asks for {' and '.join(asked)}, but the cluster has "
                f"{', '.join(map(platform.version_of, usable))}; install that Python on each "
                "machine, or change what the project asks for"
            )
        of_base = re.sub(r"(?:.*/)?python:(3\.\d+).*", r"python\1", base)
        return of_base if of_base in allowed else allowed[0]

    def is_satisfied_by(self, venv: Path) -> bool:
        """Return whether a virtual environment has all of the project's direct requirements."""
        folders = venv.glob("lib/*/site-packages/*.dist-info")
        pairs = (each.name.removesuffix(".dist-info").partition("-") for each in folders)
        have = {canonicalize_name(name): version for name, _, version in pairs}
        wanted = [it for it in self.requirements if not it.marker or it.marker.evaluate()]
        if self.inputs.linked and self._project:
            wanted += _parsed([self._project.get("name", "")])
        return bool(wanted) and all(
            (version := have.get(canonicalize_name(it.name)))
            and it.specifier.contains(version, prereleases=True)
            for it in wanted
        )

    def check_lock(self) -> None:
        locked = {each.get("name") for each in _toml(self._directory / LOCK).get("package", ())}
        for each in self.requirements:
            if not each.marker and canonicalize_name(each.name) not in locked:
                raise ValueError(f"{LOCK} lacks {each.name}; run: uv lock")

    def _pinned(self) -> str:
        path = self._directory / ".python-version"
        text = config_files.decode(input_files.read(path)) if path.is_file() else ""
        found = re.search(r"(?m)^(?:c?python[-@]?)?(\d\.\d+)", text)
        return f"python{found[1]}" if found else ""

    def _read_project(self) -> None:
        directory = self._directory
        self.requirements += _parsed(self._project.get("dependencies", ()))
        # A package without scripts or `src` needs no installing: Python finds it in the working
        # directory.
        self._has_more = self.is_package and bool(self.scripts or (directory / "src").is_dir())
        if "dependencies" in self._project.get("dynamic", ()):
            self._has_more = True
            self.inputs.paths.update(directory.glob("requirements*"))
        if self.is_package:
            self._add_local(".", is_editable=True)
        for each in self._uv.get("find-links", ()):
            self._add_files(directory, each)
        for pattern in self._uv.get("workspace", {}).get("members", ()):
            for member in directory.glob(pattern):
                self._add_local(str(member), is_editable=True)
        for source in self._uv.get("sources", {}).values():
            for each in source if isinstance(source, list) else [source]:
                if "path" in each:
                    self._add_local(each["path"], is_editable=each.get("editable", False))
        if self.file == LOCK:
            self.inputs.paths.add(directory / LOCK)
            packages = _toml(directory / LOCK).get("package", ())
            self._has_more |= not self._project and bool(packages)
            for kind, place in (it for each in packages for it in each.get("source", {}).items()):
                if kind in ("editable", "directory", "path"):
                    self._add_local(place, is_editable=kind == "editable")

    def _read_requirements(self, path: Path) -> None:
        path = Path(os.path.normpath(path))
        is_new = path not in self.inputs.paths
        self.inputs.paths.add(path)
        text = config_files.decode(input_files.read(path)) if is_new and path.is_file() else ""
        for whole in re.sub(r"\\\r?\n", " ", text).splitlines():
            line = re.sub(r"(^|\s)#.*", "", whole).strip()
            found = _OPTION.fullmatch(line)
            option, value = found.groups() if found else ("", line)
            if option in ("-r", "--requirement"):
                self._has_more |= "://" in value
                self._read_requirements(path.parent / value)
            elif option in ("-c", "--constraint"):
                self.inputs.paths.add(Path(os.path.normpath(path.parent / value)))
            elif option in ("-f", "--find-links"):
                self._add_files(path.parent, value)
            elif value and option in ("", "-e", "--editable"):
                self._has_more = True
                self.requirements += _parsed([value.partition(" --")[0]])
                if (local := _PATH.fullmatch(value)) and re.search(r"^\.|/|\.whl$", local[1]):
                    self._add_local(unquote(local[1]), is_editable=bool(option))

    def _add_files(self, folder: Path, name: str) -> None:
        """Add the files of a `--find-links` folder to the inputs, even if git ignores them."""
        found = Path(os.path.normpath(folder / name.removeprefix("file://")))
        self.inputs.paths.update(each for each in found.glob("*") if each.is_file())

    def _add_local(self, name: str, *, is_editable: bool) -> None:
        path = Path(os.path.normpath(self._directory / name))
        if not (is_editable and path.is_dir()):
            self.inputs.paths.add(path)
            return
        self.inputs.linked.add(path)
        self.inputs.paths.update(path / each for each in _OF_A_PACKAGE)
        self.inputs.paths.update(path.glob("requirements*.txt"))
        # An editable install may list the packages that it has found.
        for pattern in ("*/__init__.py", "src/*/__init__.py"):
            self.inputs.linked.update(each.parent for each in path.glob(pattern))
        self.is_editable &= path.is_relative_to(self._directory)


def _parsed(lines: Iterable[str]) -> list[Requirement]:
    found = []
    for line in lines:
        with contextlib.suppress(InvalidRequirement):  # It is a path, or uv will say what is wrong.
            found.append(Requirement(line))
    return found


def _toml(path: Path) -> dict[str, Any]:
    try:
        return tomllib.loads(config_files.decode(input_files.read(path))) if path.is_file() else {}
    except ValueError as error:
        raise ValueError(f"{path.name}: {error}") from None
