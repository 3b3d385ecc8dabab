"""Installs a pylock.toml, the standard format of locks."""

import os
import re
from collections.abc import Sequence
from pathlib import Path
from typing import override

from packaging.utils import canonicalize_name

from podling.deploy.dependencies.python import project_files
from podling.deploy.dependencies.python.sources.source import Batch, Source
from podling.deploy.dependencies.python.uv_program import Uv


class Pylock(Source):
    @override
    def read(self) -> None:
        self._local.add(self.file)
        lock = project_files.toml(self._directory / self.file)
        self.pythons[self.file] = [lock.get("requires-python", "")]
        if "dependency-groups" in lock:
            groups = self._settings.get("dependency-groups", {})
            self._add_groups({at: groups[at] for at in lock["dependency-groups"] if at in groups})
        for package in lock.get("packages", ()):
            self.has_more = True
            places = [package.get(each, {}) for each in ("directory", "archive", "sdist")]
            for each in (*places, *package.get("wheels", ())):
                if "path" in each:
                    self._local.add(each["path"], is_editable=each.get("editable", False))
                    self.installs_project |= os.path.normpath(each["path"]) == "."

    @override
    def check(self, uv: Uv) -> None:
        lock = project_files.toml(self._directory / self.file)
        locked = [(it.get("name"), it.get("version")) for it in lock.get("packages", ())]
        for each in self.requirements:
            versions = [it for name, it in locked if name == canonicalize_name(each.name)]
            fits = (not it or each.specifier.contains(it, prereleases=True) for it in versions)
            if not each.marker and not any(fits):
                tool = lock.get("created-by", "the tool that made it")
                raise ValueError(f"{self.file} lacks {each}; write it again with {tool}")

    @override
    def export(self, uv: Uv, groups: Sequence[str]) -> list[Batch]:
        allow_any_python(uv.copy / self.file)
        wanted = ["--requirements", self.file, *(f"--group={each}" for each in groups)]
        # The lock has whole URLs, so the indexes only lend their credentials and serve builds.
        return [
            Batch(wanted, uv.pip.indexes, indexes_of(uv.copy / self.file), places=uv.pip.places)
        ]


def indexes_of(path: Path) -> tuple[str, ...]:
    """Return the indexes on the web from which a lock's packages come."""
    urls = {each.get("index", "") for each in project_files.toml(path).get("packages", ())}
    return tuple(sorted(each for each in urls if each.startswith("http")))


def allow_any_python(path: Path) -> None:
    """Remove a lock's `requires-python`, which uv would compare with this machine's Python and not
    with the cluster's.
    """
    text = re.sub(r"(?m)^requires-python *=.*", "", project_files.text(path))
    path.unlink()
    path.write_text(text, encoding="utf-8")
