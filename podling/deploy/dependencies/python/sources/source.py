"""What all kinds of dependency files have in common."""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from podling.deploy.dependencies.python import project_files
from podling.deploy.dependencies.python.indexes import Indexes
from podling.deploy.dependencies.python.local_packages import LocalPackages
from podling.deploy.dependencies.python.project_files import PYPROJECT
from podling.deploy.dependencies.python.uv_program import Uv


@dataclass(frozen=True, slots=True)
class Batch:
    """What one `uv pip install` installs."""

    arguments: Sequence[str]
    indexes: Indexes = field(default_factory=Indexes)
    origins: tuple[str, ...] = ()
    """The indexes of packages that the arguments give by their URLs."""
    is_linked_as_it_says: bool = False
    """Whether all that it installs as editable lies in the packed directory."""
    places: Sequence[str] = ()
    """The options that say where to look besides the indexes, or instead of them."""


class Source(ABC):
    """The file from which a project's packages are installed.

    `read` runs no program. Methods raise ValueError and OSError.
    """

    tool = ""
    """The program with which the project's users install it, unless that is pip."""

    def __init__(
        self, file: str, directory: Path, settings: dict[str, Any], local: LocalPackages
    ) -> None:
        self.file = file
        """The file's path from the project's directory."""
        self._directory = directory
        self._settings = settings
        self._project = settings.get("project", {})
        self._local = local
        self.requirements = project_files.requirements(self._project.get("dependencies", ()))
        """The project's direct requirements."""
        self.has_more = False
        """Whether there is anything to install besides those."""
        self.installs_project = False
        """Whether the project's own package is among what it installs."""
        self.pythons = {PYPROJECT: [str(self._project.get("requires-python", ""))]}
        """For each file that limits the version of Python, the specifiers of which one must hold.
        """
        self.groups: dict[str, set[str]] = {}
        """The names of the direct requirements in each development group."""
        self.variables: list[str] = []
        """What the file's lines with environment variables expand to."""

    @abstractmethod
    def read(self) -> None:
        """Fill the attributes, and add the files that the installation depends on."""

    def check(self, uv: Uv) -> None:  # noqa: B027
        """Refuse a stale lock, or write a missing one into the copy. It precedes `export`."""

    @abstractmethod
    def export(self, uv: Uv, groups: Sequence[str]) -> list[Batch]:
        """Return what to install, with these development groups."""

    def _tool_settings(self, name: str) -> dict[str, Any]:
        return dict(self._settings.get("tool", {}).get(name, {}))

    def _add_groups(self, groups: Mapping[str, Iterable[object]]) -> None:
        for group, lines in groups.items():
            self.groups.setdefault(group, set()).update(names(project_files.requirements(lines)))


def names(requirements: Iterable[Requirement]) -> set[str]:
    return {canonicalize_name(each.name) for each in requirements}
