"""Installs a PDM project, which PDM checks and exports."""

import os
from collections.abc import Sequence
from typing import Final, override

from podling.deploy.dependencies.python import project_files
from podling.deploy.dependencies.python.indexes import Indexes, is_pypi
from podling.deploy.dependencies.python.project_files import PYPROJECT
from podling.deploy.dependencies.python.sources import requirement_lines
from podling.deploy.dependencies.python.sources.source import Batch, Source
from podling.deploy.dependencies.python.uv_program import Uv

LOCK: Final = "pdm.lock"
_EXPORTED: Final = "podling-pdm.txt"


class Pdm(Source):
    tool = "pdm"

    @override
    def read(self) -> None:
        own = self._tool_settings("pdm")
        for each in (LOCK, "pdm.toml"):
            self._local.add(each)
        self.has_more = "dependencies" in self._project.get("dynamic", ())
        self._add_groups(own.get("dev-dependencies", {}))
        self._add_groups(self._settings.get("dependency-groups", {}))
        self.variables = [os.path.expandvars(it.get("url", "")) for it in own.get("source", ())]
        for each in project_files.toml(self._directory / LOCK).get("package", ()):
            if "path" in each:
                self._local.add(each["path"], is_editable=each.get("editable", False))

    @override
    def check(self, uv: Uv) -> None:
        if self.file == LOCK:
            remedy = f"If {LOCK} is out of date, run: pdm lock"
            uv.fetch("pdm", "pdm").run("lock", "--check", remedy=remedy)
        else:
            uv.fetch("pdm", "pdm").run("lock", remedy=f"Correct {PYPROJECT}")

    @override
    def export(self, uv: Uv, groups: Sequence[str]) -> list[Batch]:
        options = [f"--group={each}" for each in groups] or ["--prod"]
        options += ["--expandvars", f"--output={_EXPORTED}"]
        uv.fetch("pdm", "pdm").run("export", *options, remedy="Run: pdm lock")
        text = project_files.text(uv.copy / _EXPORTED)
        urls = requirement_lines.index_urls(text)
        own = [each for each in urls if not is_pypi(each)]
        # PDM's lock does not say which index has a package, but its hashes keep a namesake out.
        main = own.pop() if own and own == urls else ""
        return requirement_lines.pinned(text, uv.copy, {}, Indexes(main, tuple(own)))
