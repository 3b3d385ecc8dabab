"""Moves paths below another root, for containers without a mount namespace. Pure.

>>> Relocation("/pods/a", ("/data",)).apply("cp /data/x /database --dir=/data")
'cp /pods/a/data/x /database --dir=/pods/a/data'
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Self

ROOT, PATHS = "PODLING_ROOT", "PODLING_RELOCATED"
"""The environment variables that describe a container's relocation."""


@dataclass(frozen=True, slots=True)
class Relocation:
    """A rewrite of `paths` to the same paths below `root`."""

    root: str = ""
    paths: tuple[str, ...] = ()

    @classmethod
    def of(cls, variables: Mapping[str, str]) -> Self:
        """Return the relocation that a container's variables describe; most change nothing."""
        return cls(
            variables.get(ROOT, ""), tuple(filter(None, variables.get(PATHS, "").split(":")))
        )

    def variables(self) -> dict[str, str]:
        return {ROOT: self.root, PATHS: ":".join(self.paths)} if self.paths else {}

    def apply(self, text: str) -> str:
        """Rewrite the relocated paths in an argument, a script or a configuration file."""
        if not any(map(text.__contains__, self.paths)):
            return text
        paths = "|".join(map(re.escape, self.paths))
        pattern = rf"(?<![^\s\"'=:,<>(])(?=(?:{paths})(?![\w.-]))"
        return re.sub(pattern, lambda _: self.root, text)
