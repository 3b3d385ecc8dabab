"""Installs a Poetry project, which Poetry checks and exports."""

import re
from collections.abc import Sequence
from typing import Final, override

from packaging.utils import canonicalize_name

from podling.deploy.dependencies.installers import without_credentials
from podling.deploy.dependencies.python import project_files
from podling.deploy.dependencies.python.indexes import Indexes
from podling.deploy.dependencies.python.project_files import PYPROJECT
from podling.deploy.dependencies.python.sources import requirement_lines
from podling.deploy.dependencies.python.sources.source import Batch, Source
from podling.deploy.dependencies.python.uv_program import Tool, Uv

LOCK: Final = "poetry.lock"
_EXPORTED: Final = "podling-poetry.txt"
_CONSTRAINT: Final = re.compile(r"(\^|~=?|[<>=!]=?|)\s*(\d[\w.*]*)")
_ONE_PATCH: Final = re.compile(r'python_full_version == "(\d+\.\d+)\.\d+"')
"""The marker that each package gets if the project pins one Python. As in `.python-version`, any
patch of that version will do, so the marker must not exclude the cluster's.
"""
_OF_POETRY_1: Final = {"default", "secondary"}
"""The kinds of sources that Poetry 2 refuses."""


class Poetry(Source):
    tool = "poetry"

    @override
    def read(self) -> None:
        own = self._tool_settings("poetry")
        for each in (LOCK, "poetry.toml"):
            self._local.add(each)
        main = dict(own.get("dependencies", {}))
        if python := main.pop("python", ""):
            self.pythons[f"{PYPROJECT}, for Poetry"] = specifiers(python)
        self.requirements += project_files.requirements(main)
        self.has_more = "dependencies" in self._project.get("dynamic", ())
        groups = {at: it.get("dependencies", {}) for at, it in own.get("group", {}).items()}
        self._add_groups(groups)
        self._add_groups({"dev": own.get("dev-dependencies", ())})
        self._add_groups(self._settings.get("dependency-groups", {}))
        self.requirements += project_files.requirements(self.groups.pop("main", ()))
        for each in (it for table in (main, *groups.values()) for it in table.values()):
            if isinstance(each, dict) and "path" in each:
                self._local.add(each["path"], is_editable=each.get("develop", False))
        for each in project_files.toml(self._directory / LOCK).get("package", ()):
            if (source := each.get("source", {})).get("type") in ("directory", "file"):
                self._local.add(source["url"], is_editable=each.get("develop", False))

    @override
    def check(self, uv: Uv) -> None:
        # Exporting refuses a stale lock, and unlike `poetry check` it minds no missing README.
        if self.file != LOCK:
            self._poetry(uv).run("lock", "--no-interaction", remedy=f"Correct {PYPROJECT}")

    @override
    def export(self, uv: Uv, groups: Sequence[str]) -> list[Batch]:
        options = [
            "--with-credentials",
            f"--output={_EXPORTED}",
            *(f"--with={it}" for it in groups),
        ]
        remedy = f"If {LOCK} is out of date, run: poetry lock"
        self._poetry(uv).run("export", "--no-interaction", *options, remedy=remedy)
        text = _ONE_PATCH.sub(r'python_version == "\1"', project_files.text(uv.copy / _EXPORTED))
        urls = {_plain(each): each for each in requirement_lines.index_urls(text)}
        homes: dict[str, str] = {
            canonicalize_name(each["name"]): urls.get(_plain(source["url"]), source["url"])
            for each in project_files.toml(uv.copy / LOCK).get("package", ())
            if (source := each.get("source", {})).get("type") == "legacy"
        }
        return requirement_lines.pinned(text, uv.copy, homes, Indexes())

    def _poetry(self, uv: Uv) -> Tool:
        own = self._tool_settings("poetry")
        is_old = any(_OF_POETRY_1 & {*it, it.get("priority")} for it in own.get("source", ()))
        version = "<2" if is_old else specifiers(own.get("requires-poetry", ""))[-1]
        return uv.fetch("poetry", f"poetry{version}", "poetry-plugin-export")


def specifiers(constraint: str) -> list[str]:
    """Return the standard specifier for each alternative of a constraint such as `^3.9 || ~2.7`."""
    alternatives = (_CONSTRAINT.findall(each) for each in re.split(r"\|+", constraint))
    return [",".join(_specifier(*it) for it in each) for each in alternatives]


def _specifier(operator: str, version: str) -> str:
    parts = version.split(".")
    if operator in ("^", "~"):
        return (
            f">={version.removesuffix('.*')},=={'.'.join(parts[: 1 if operator == '^' else 2])}.*"
        )
    if operator in ("", "=", "=="):
        return f"=={'.'.join(parts[:2]).removesuffix('.*')}.*"
    return operator + (version if operator == "!=" else version.removesuffix(".*"))


def _plain(url: str) -> str:
    return without_credentials(url).rstrip("/")
