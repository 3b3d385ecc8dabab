"""The label in the configuration of a packed project, which says how to run it. Pure.

The image's highest layer has the project at /app. A layer below it has the environments, at their
places in /app. The command, variables and user are where any image has them.
"""

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Final, Self

from podling.node.images import packed_names

NAME: Final = packed_names.LABEL
VERSION: Final = 1
APP: Final = "/app"
OF_MACHINE: Final = ".machine"
"""The directory in a virtual environment into which the node puts `bin/python` and `pyvenv.cfg`."""
PACKAGE_MANAGER: Final = ".package-manager"
"""The environment with the Yarn, pnpm or npm that a project's commands need."""
PROGRAMS: Final = {PACKAGE_MANAGER: f"{PACKAGE_MANAGER}/bin", "node_modules": "node_modules/.bin"}
"""The directories that go first on a container's PATH, each if the image has that environment."""
PYTHON_NAME: Final = re.compile(r"(python|pypy)\d\.\d+t?")


@dataclass(frozen=True, slots=True)
class Python:
    """A virtual environment, and the interpreter that it needs."""

    venv: str
    """Its directory, relative to the project."""
    name: str
    """The implementation and minor version, as in its `lib`: `python3.12` or `pypy3.11`."""
    path: str
    """Where the machine that packed it has the interpreter."""
    system_packages: bool


@dataclass(frozen=True, slots=True)
class Label:
    platform: str
    """Such as `linux/amd64`."""
    environments: Sequence[str]
    """The directories of the lower layer, relative to the project."""
    paths: Mapping[str, Sequence[str]]
    """See `MappedImage.paths`."""
    python: Python | None

    def text(self) -> str:
        return json.dumps({"version": VERSION, **asdict(self)}, sort_keys=True)

    @classmethod
    def of(cls, config: bytes) -> Self:
        """Read the label of an image configuration. Raises ValueError."""
        try:
            fields = json.loads(json.loads(config)["config"]["Labels"][NAME])
            if (version := fields["version"]) != VERSION:
                raise ValueError(
                    f"it has format {version}, and this Podling reads format {VERSION}; "
                    "upgrade Podling on this machine"
                )
            python = Python(**fields["python"]) if fields["python"] else None
            label = cls(fields["platform"], fields["environments"], dict(fields["paths"]), python)
            parts = {part for path in label.environments for part in path.split("/")}
            if parts.isdisjoint(("", ".", "..")) and (
                not python
                or (python.venv in label.environments and PYTHON_NAME.fullmatch(python.name))
            ):
                return label
        except AttributeError, LookupError, TypeError:
            pass
        raise ValueError("it was not made by `podling image pack`")
