"""Installs what a pyproject.toml, setup.py or setup.cfg asks for, where there is no lock."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any, override

from podling.deploy.dependencies.python.local_packages import LocalPackages
from podling.deploy.dependencies.python.project_files import PYPROJECT
from podling.deploy.dependencies.python.sources.source import Batch, Source
from podling.deploy.dependencies.python.uv_program import Uv


class Pyproject(Source):
    @override
    def read(self) -> None:
        own = self._tool_settings("uv")
        is_setup = self.file != PYPROJECT
        self.has_more = is_setup or "dependencies" in self._project.get("dynamic", ())
        self.installs_project = is_setup or bool(
            self._project and own.get("package", "build-system" in self._settings)
        )
        if self.has_more or self.installs_project:
            self._local.add(".", is_editable=True)
        for each in self._directory.glob("requirements*") if self.has_more else ():
            self._local.add(each)
        self._add_groups(self._settings.get("dependency-groups", {}))
        add_links(self._local, self._directory, own)
        for pattern in own.get("workspace", {}).get("members", ()):
            for member in self._directory.glob(pattern):
                self._local.add(member, is_editable=True)
        for source in own.get("sources", {}).values():
            for each in source if isinstance(source, list) else [source]:
                if "path" in each:
                    self._local.add(each["path"], is_editable=each.get("editable", False))

    @override
    def export(self, uv: Uv, groups: Sequence[str]) -> list[Batch]:
        wanted = ["--editable", "."] if self.installs_project else ["--requirements", self.file]
        wanted += [f"--group={each}" for each in groups]
        own = self._tool_settings("uv")
        if "index-url" in own or any(each.get("default") for each in own.get("index", ())):
            return [Batch(wanted)]
        return [Batch([*uv.pip.choices, *wanted], uv.pip.indexes, places=uv.pip.places)]


def add_links(local: LocalPackages, directory: Path, settings: dict[str, Any]) -> None:
    """Add the folders of wheels that a `[tool.uv]` table names."""
    for each in settings.get("find-links", ()):
        local.add_links(directory, each)
