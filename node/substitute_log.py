"""The log of the images for which a program of the machine ran, although nobody mapped them.

Unlike Events, it outlasts pods and namespaces. Each line is a `Substitute` as a JSON array.
"""

import contextlib
import json
from pathlib import Path
from typing import NamedTuple


class Substitute(NamedTuple):
    image: str
    is_stand_in: bool
    """False if the image is unknown, so that only the container's own command ran."""


class SubstituteLog:
    """The file to which all nodes of a machine append."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._written: set[Substitute] = set()

    def add(self, substitute: Substitute) -> None:
        if substitute not in self._written:
            with contextlib.suppress(OSError), self._path.open("a") as file:
                file.write(json.dumps(substitute) + "\n")
                self._written.add(substitute)

    def read(self) -> set[Substitute]:
        found = set()
        with contextlib.suppress(OSError):
            for line in self._path.read_bytes().splitlines():
                with contextlib.suppress(ValueError, TypeError):  # A full disk may have cut it.
                    found.add(Substitute(*json.loads(line)))
        return found
