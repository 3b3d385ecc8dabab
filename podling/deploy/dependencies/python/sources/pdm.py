"""Installs a PDM project, which PDM checks and exports."""

import dataclasses
import json
import os
from collections.abc import Sequence
from typing import Final, override
from urllib.parse import urlsplit

from podling.deploy.dependencies.python import project_files
from podling.deploy.dependencies.python.indexes import Indexes, is_pypi
from podling.deploy.dependencies.python.project_files import PYPROJECT
from podling.deploy.dependencies.python.sources import requirement_lines
from podling.deploy.dependencies.python.sources.source import Batch, Source
from podling.deploy.dependencies.python.uv_program import Uv

LOCK: Final = "pdm.lock"
_EXPORTED: Final = "podling-pdm.txt"
_VERSIONS: Final = "pdm>=2.26,<3"
_SOURCES: Final = """
import json, pdm.core
sources = pdm.core.Core().create_project().sources
print(json.dumps([(s.name, s.url_with_credentials.secret, s.type, s.verify_ssl) for s in sources]))
"""
"""No command of PDM shows the sources together with the credentials from its configuration."""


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
            uv.fetch("pdm", _VERSIONS).run("lock", "--check", remedy=remedy)
        else:
            uv.fetch("pdm", _VERSIONS).run("lock", remedy=f"Correct {PYPROJECT}")

    @override
    def export(self, uv: Uv, groups: Sequence[str]) -> list[Batch]:
        options = [f"--group={each}" for each in groups] or ["--prod"]
        options += ["--expandvars", f"--output={_EXPORTED}"]
        pdm = uv.fetch("pdm", _VERSIONS)
        pdm.run("export", *options, remedy="Run: pdm lock")
        indexes, places = Indexes(), []
        for name, url, kind, is_verified in json.loads(pdm.ask(_SOURCES)):
            # The lock does not say which index has a package, but its hashes keep a namesake out.
            if kind == "find_links":
                places.append(f"--find-links={url}")
            elif name == "pypi":
                indexes = Indexes("" if is_pypi(url) else url, indexes.extra)
            else:
                indexes = Indexes(indexes.main, (*indexes.extra, url))
            if is_verified is False:
                places.append(f"--allow-insecure-host={urlsplit(url).hostname}")
        text = project_files.text(uv.copy / _EXPORTED)
        batches = requirement_lines.pinned(text, uv.copy, {}, indexes)
        return [dataclasses.replace(each, places=places) for each in batches]
