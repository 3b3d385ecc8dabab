"""Hatch build hook: writes the version into sdists and wheels (see `podling/version.py`)."""

import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

TARGET = "podling/VERSION"


class VersionFile(BuildHookInterface):
    """Adds the file without writing into the checkout, whose version must keep following git."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        self._scratch = tempfile.TemporaryDirectory()
        if version != "editable" and not Path(self.root, TARGET).exists():
            source = Path(self._scratch.name, "VERSION")
            source.write_text(f"{self.metadata.version}\n")
            build_data["force_include"][str(source)] = TARGET

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        self._scratch.cleanup()
