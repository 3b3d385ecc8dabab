"""Adds the packages that a project takes from this machine's files to an installation's inputs."""

import os
from pathlib import Path
from typing import Final

from podling.deploy.dependencies.inputs import Inputs
from podling.deploy.dependencies.python.project_files import PYPROJECT

_OF_A_PACKAGE: Final = PYPROJECT, "setup.py", "setup.cfg"


class LocalPackages:
    """Relative paths start at the project's directory."""

    def __init__(self, inputs: Inputs) -> None:
        self._inputs = inputs
        self._editable: set[Path] = set()

    @property
    def are_editable(self) -> bool:
        """Whether packages can be installed as editable, since all lie in the packed directory."""
        return all(each.is_relative_to(self._inputs.project) for each in self._editable)

    def add(self, name: str | Path, *, is_editable: bool = False) -> None:
        """Add a package, or any other file that the installation depends on."""
        path = Path(os.path.normpath(self._inputs.project / name))
        if is_editable and path.is_dir():
            self._editable.add(path)
        else:
            self._inputs.paths.add(path)
        for each in self._editable:
            if self.are_editable:
                self.link(each)
            else:
                self._inputs.paths.add(each)

    def add_links(self, folder: Path, name: str) -> None:
        """Add the files of a `--find-links` folder, even if git ignores them."""
        found = Path(os.path.normpath(folder / name.removeprefix("file://")))
        self._inputs.paths.update(each for each in found.glob("*") if each.is_file())

    def link(self, path: Path) -> None:
        """Add a package that is installed as editable, so that its code is no input."""
        self._inputs.linked.add(path)
        self._inputs.paths.update(path / each for each in _OF_A_PACKAGE)
        self._inputs.paths.update(path.glob("requirements*.txt"))
        # An editable install may list the packages that it has found.
        for pattern in ("*/__init__.py", "src/*/__init__.py"):
            self._inputs.linked.update(each.parent for each in path.glob(pattern))
