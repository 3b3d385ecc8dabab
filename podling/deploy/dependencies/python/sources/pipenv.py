"""Installs a Pipenv project, which Pipenv checks and exports."""

import os
import re
from collections.abc import Sequence
from typing import Final, override
from urllib.parse import quote, unquote

from packaging.utils import canonicalize_name

from podling.deploy import variables
from podling.deploy.dependencies.installers import InstallerFailed
from podling.deploy.dependencies.python import project_files
from podling.deploy.dependencies.python.indexes import Indexes
from podling.deploy.dependencies.python.sources import requirement_lines
from podling.deploy.dependencies.python.sources.source import Batch, Source
from podling.deploy.dependencies.python.uv_program import Uv

PIPFILE, LOCK = "Pipfile", "Pipfile.lock"
_VARIABLE: Final = re.compile(r"\$\{(\w+)\}|\$(\w+)")


class Pipenv(Source):
    tool = "pipenv"

    @override
    def read(self) -> None:
        for each in (PIPFILE, LOCK):
            self._local.add(each)
        pipfile = project_files.toml(self._directory / PIPFILE)
        lock = project_files.json_object(self._directory / LOCK)
        self.requirements = project_files.requirements(pipfile.get("packages", ()))
        self.has_more = bool(lock.get("default"))
        self._add_groups({"dev": pipfile.get("dev-packages", ())})
        self.variables = [os.path.expandvars(it.get("url", "")) for it in pipfile.get("source", ())]
        requires = pipfile.get("requires") or lock.get("_meta", {}).get("requires", {})
        version = str(requires.get("python_version") or requires.get("python_full_version", ""))
        if found := re.match(r"\d+(\.\d+)?", version):
            self.pythons[PIPFILE] = [f"=={found[0]}.*"]
        for each in (*pipfile.get("packages", {}).values(), *lock.get("default", {}).values()):
            place = each.get("path") or each.get("file", "") if isinstance(each, dict) else ""
            if place and "://" not in (place := place.removeprefix("file://")):
                self._local.add(place, is_editable=each.get("editable", False))
                self.installs_project |= os.path.normpath(place) == "."

    @override
    def check(self, uv: Uv) -> None:
        if self.file != LOCK:
            uv.fetch("pipenv", "pipenv").run("lock", remedy=f"Correct {PIPFILE}")
        elif (uv.copy / PIPFILE).exists():
            remedy = f"If {LOCK} is out of date, run: pipenv lock"
            pipenv = uv.fetch("pipenv", "pipenv")
            try:
                pipenv.run("verify", remedy=remedy)
            except InstallerFailed:
                # Later versions hash names such as `Django` differently, and so refuse good locks.
                uv.fetch("pipenv", "pipenv<2026").run("verify", remedy=remedy)

    @override
    def export(self, uv: Uv, groups: Sequence[str]) -> list[Batch]:
        (uv.copy / PIPFILE).touch()
        options = ["--hash", "--dev"] if groups else ["--hash"]
        pipenv = uv.fetch("pipenv", "pipenv")
        text = pipenv.run("requirements", *options, remedy="Run: pipenv lock")
        lock = project_files.json_object(uv.copy / LOCK)
        urls = {it.get("name"): it["url"] for it in lock.get("_meta", {}).get("sources", ())}
        packages = lock.get("default", {}) | (lock.get("develop", {}) if groups else {})
        first = next(iter(urls.values()), "")
        homes: dict[str, str] = {
            canonicalize_name(name): self._expanded(urls.get(each.get("index"), first))
            for name, each in packages.items()
        }
        default = Indexes(os.environ.get("PIPENV_PYPI_MIRROR", ""))
        return requirement_lines.pinned(text, uv.copy, homes, default)

    def _expanded(self, url: str) -> str:
        """Replace the variables in a source's URL. Pipenv takes them from `.env` too."""

        def value(found: re.Match[str]) -> str:
            known = os.environ | variables.read_env(project_files.text(self._directory / ".env"))
            if (name := found[1] or found[2]) not in known:
                raise ValueError(f"a source in {PIPFILE} needs the variable {name}; set it")
            is_credential = "://" in url[: found.start()] and "@" in url[found.end() :]
            return quote(unquote(known[name]), safe=":") if is_credential else known[name]

        return _VARIABLE.sub(value, url)
