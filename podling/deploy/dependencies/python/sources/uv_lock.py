"""Installs a uv.lock, which may belong to a workspace above the project."""

import contextlib
import os
from collections.abc import Iterator, Sequence
from functools import cached_property
from pathlib import Path
from typing import Any, Final, override

from packaging.specifiers import SpecifierSet
from packaging.utils import canonicalize_name

from podling.deploy.dependencies.installers import InstallerFailed
from podling.deploy.dependencies.python import project_files
from podling.deploy.dependencies.python.indexes import Indexes
from podling.deploy.dependencies.python.project_files import PYPROJECT
from podling.deploy.dependencies.python.sources import pylock, pyproject
from podling.deploy.dependencies.python.sources.source import Batch, Source, names
from podling.deploy.dependencies.python.uv_program import Uv

LOCK: Final = "uv.lock"
_FOLDERS: Final = "editable", "virtual", "directory"
_NOT_FROM_AN_INDEX: Final = {*_FOLDERS, "path", "git", "url"}

type Package = dict[str, Any]


def find(directory: Path) -> str:
    """Return the path from a project to its uv.lock or that of its workspace, or ""."""
    if (directory / LOCK).is_file():
        return LOCK
    for root in directory.parents if (directory / PYPROJECT).is_file() else ():
        if os.path.isfile(root / LOCK) and directory in _members(root):
            return os.path.relpath(root / LOCK, directory)
    return ""


class UvLock(Source):
    tool = "uv"

    @override
    def read(self) -> None:
        root = self._root
        for each in (LOCK, PYPROJECT, "uv.toml"):
            self._local.add(root / each)
        for member in _members(root):
            self._local.add(member / PYPROJECT)
        pyproject.add_links(self._local, root, _uv_settings(root))
        self.pythons[self.file] = [self._lock.get("requires-python", "")]
        self._add_groups(self._settings.get("dependency-groups", {}))
        self._add_groups({"dev": self._tool_settings("uv").get("dev-dependencies", ())})
        self.has_more = "dependencies" in self._project.get("dynamic", ()) or (
            not self._project and bool(self._packages)
        )
        self.installs_project = "editable" in self._own.get("source", {})
        if self.installs_project:
            self._local.link(self._directory)
        for package in self._needed():
            for kind, place in package.get("source", {}).items():
                if kind in ("editable", "directory", "path") and package is not self._own:
                    self._local.add(root / place, is_editable=kind == "editable")

    @override
    def check(self, uv: Uv) -> None:
        if why := next(self._differences(), "") or self._change_by_locking(uv):
            raise ValueError(f"{self.file} {why}; run: uv lock")

    @override
    def export(self, uv: Uv, groups: Sequence[str]) -> list[Batch]:
        path = (uv.copy / self.file).with_name("pylock.podling.toml")
        options = ["--no-default-groups", *(f"--group={each}" for each in groups)]
        if not self._local.are_editable:
            linked = (it for it in self._packages if "editable" in it.get("source", {}))
            options += [f"--no-editable-package={it['name']}" for it in linked if it != self._own]
        uv.run("export", "--quiet", "--frozen", *options, "--output-file", path)
        pylock.allow_any_python(path)
        wanted, origins = ["--requirements", str(path)], pylock.indexes_of(path)
        return [Batch(wanted, origins=origins, is_linked_as_it_says=True)]

    @cached_property
    def _root(self) -> Path:
        return Path(os.path.normpath(self._directory / self.file)).parent

    @cached_property
    def _lock(self) -> dict[str, Any]:
        return project_files.toml(self._root / LOCK)

    @cached_property
    def _packages(self) -> list[Package]:
        return list(self._lock.get("package", ()))

    @cached_property
    def _own(self) -> Package:
        return next((it for it in self._packages if self._folder(it) == self._directory), {})

    def _folder(self, package: Package) -> Path | None:
        places = (it for kind, it in package.get("source", {}).items() if kind in _FOLDERS)
        return next((Path(os.path.normpath(self._root / each)) for each in places), None)

    def _needed(self) -> list[Package]:
        """Return the packages that the project can depend on, without other members."""
        found = [self._own] if self._own else [*self._packages]
        for package in found:
            lists = [package.get("dependencies", ())]
            for table in ("optional-dependencies", "dev-dependencies"):
                lists += package.get(table, {}).values()
            wanted = {each.get("name") for one in lists for each in one}
            found += [it for it in self._packages if it.get("name") in wanted and it not in found]
        return found

    def _differences(self) -> Iterator[str]:
        """Compare the requirements that the lock has recorded with today's. Unlike uv's own check,
        this needs neither an index nor the project's Python.
        """
        if self._project and not self._own:
            yield f"lacks {self._project.get('name')}"
        for package in self._packages:
            if (folder := self._folder(package)) and "metadata" in package:
                yield from _differences(package, project_files.toml(folder / PYPROJECT))
        if self._own and "metadata" not in self._own:
            locked = {each.get("name") for each in self._packages}
            wanted = (canonicalize_name(it.name) for it in self.requirements if not it.marker)
            yield from (f"lacks {each}" for each in wanted if each not in locked)

    def _change_by_locking(self, uv: Uv) -> str:
        """Let uv update the lock's copy, and say if that changes more than its format or indexes.

        uv asks no index about a lock that is up to date.
        """
        path = uv.copy / self.file
        original = path.read_bytes()
        urls = _registries(self._lock)
        indexes = Indexes(extra=tuple(sorted(it for it in urls if "://" in it)))
        variables = {"UV_INDEX": " ".join(indexes.in_order), "UV_FROZEN": "0", "UV_LOCKED": "0"}
        # Without the project's Python or its index, uv cannot tell.
        with contextlib.suppress(InstallerFailed):
            uv.run("lock", "--quiet", "--python", uv.venv, variables=variables)
        new = project_files.toml(path)
        if path.read_bytes() != original:
            path.write_bytes(original)
        if new.get("options") != self._lock.get("options") or not urls <= _registries(new):
            return ""  # The lock was made with other settings than this user's.
        changed = _pins(self._lock) ^ _pins(new)
        return f"is out of date for {min(changed)[0]}" if changed else ""


def _registries(lock: dict[str, Any]) -> set[str]:
    return {each.get("source", {}).get("registry", "") for each in lock.get("package", ())} - {""}


def _pins(lock: dict[str, Any]) -> set[tuple[str, str]]:
    found = {("Python", lock.get("requires-python", "").replace(" ", ""))}
    for each in lock.get("package", ()):
        source = each.get("source", {})
        version = each.get("version", "") if "registry" in source else ""
        found.add((each.get("name", ""), source.get("git", "").partition("#")[2] or version))
    return found


def _differences(package: Package, settings: dict[str, Any]) -> Iterator[str]:
    project, metadata = settings.get("project", {}), package["metadata"]
    if not project or {"dependencies", "optional-dependencies"} & {*project.get("dynamic", ())}:
        return
    lists = [project.get("dependencies", ()), *project.get("optional-dependencies", {}).values()]
    declared = project_files.requirements(line for each in lists for line in each)
    recorded = metadata.get("requires-dist", ())
    for each in declared:
        name = canonicalize_name(each.name)
        same = [it for it in recorded if it.get("name") == name]
        if name != package.get("name") and not any(
            {*map(canonicalize_name, each.extras)} == {*it.get("extras", ())}
            and (
                _NOT_FROM_AN_INDEX & {*it}
                or SpecifierSet(it.get("specifier", "")) == each.specifier
            )
            for it in same
        ):
            yield f"was not made for {name}{each.specifier}" if same else f"lacks {name}"
    for name in {it.get("name") for it in recorded} - names(declared):
        yield f"still has {name}"


def _uv_settings(root: Path) -> dict[str, Any]:
    return dict(project_files.toml(root / PYPROJECT).get("tool", {}).get("uv", {}))


def _members(root: Path) -> set[Path]:
    workspace = _uv_settings(root).get("workspace", {})

    def matching(key: str) -> set[Path]:
        patterns = (os.path.normpath(each) for each in workspace.get(key, ()))
        return {it for each in patterns if each != "." for it in root.glob(each)}

    return matching("members") - matching("exclude")
