"""Installs a requirements.txt as pip would."""

import os
from collections.abc import Sequence
from functools import cached_property
from pathlib import Path
from typing import override

from podling.deploy.dependencies.python import project_files
from podling.deploy.dependencies.python.indexes import Indexes, is_pypi
from podling.deploy.dependencies.python.sources import requirement_lines
from podling.deploy.dependencies.python.sources.source import Batch, Source
from podling.deploy.dependencies.python.uv_program import Uv


class Requirements(Source):
    @override
    def read(self) -> None:
        self.requirements = []
        self._read(self._directory / self.file, is_wanted=True)

    @override
    def export(self, uv: Uv, groups: Sequence[str]) -> list[Batch]:
        for path, text in self._texts.items():
            copy = os.path.normpath(uv.copy / os.path.relpath(path, self._directory))
            requirement_lines.write(Path(copy), text)
        indexes, hosts = uv.pip.indexes, uv.pip.connection.get("UV_INSECURE_HOST", "").split()
        places = uv.pip.places
        for option, raw in requirement_lines.split("\n".join(self._texts.values())):
            value = os.path.expandvars(raw).strip("\"'")
            if option == "--extra-index-url":
                indexes = Indexes(indexes.main, (*indexes.extra, value))
            elif option in requirement_lines.INDEX_OPTIONS:
                indexes = Indexes("" if is_pypi(value) else value, indexes.extra)
            elif option == "--trusted-host":
                hosts.append(value)
            elif option in ("-f", "--find-links"):
                is_here = "://" in value or (uv.copy / value).exists()
                places += [f"--find-links={value}"] if is_here else []
            elif option == "--no-index":
                places.append(option)
        places += [f"--allow-insecure-host={each}" for each in hosts]
        wanted = [*uv.pip.choices, "--requirements", self.file]
        return [Batch(wanted, indexes, places=[*dict.fromkeys(places)])]

    @cached_property
    def _texts(self) -> dict[Path, str]:
        """The text of the file, and of those that it includes."""
        return {}

    def _read(self, path: Path, *, is_wanted: bool) -> None:
        path = Path(os.path.normpath(path))
        self._local.add(path)
        if path in self._texts or not path.is_file():
            return
        self._texts[path] = project_files.text(path)
        for option, value in requirement_lines.split(self._texts[path]):
            self.variables += [os.path.expandvars(value)] if "${" in value else []
            if option in ("-r", "--requirement"):
                self.has_more |= "://" in value
                self._read(path.parent / value, is_wanted=is_wanted)
            elif option in ("-c", "--constraint"):
                self._read(path.parent / value, is_wanted=False)
            elif option in ("-f", "--find-links"):
                self._local.add_links(path.parent, value)
            elif value and is_wanted and option in requirement_lines.OF_PACKAGES:
                self.has_more = True
                self.requirements += project_files.requirements([value.partition(" --")[0]])
                if local := requirement_lines.local_path(value):
                    self._local.add(local, is_editable=bool(option))
                    self.installs_project |= os.path.normpath(local) == "."
