"""Hatch hook: adds the version to sdists and wheels, and the gRPC API's `.proto` to wheels."""

import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

VERSION = "podling/VERSION"
"""The path of the version file in a distribution, which `podling/version.py` reads."""
PROTO = "podling/controlplane/clusterpb/cluster.proto"


class AddedFiles(BuildHookInterface):
    """Adds the files to the build only. The checkout is untouched, so its version keeps following
    git.
    """

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        self._scratch = tempfile.TemporaryDirectory()
        if version == "editable":
            return
        if self.target_name == "wheel":
            build_data["force_include"][f"proto/{PROTO}"] = PROTO
        if not Path(self.root, VERSION).exists():  # An sdist has it already.
            source = Path(self._scratch.name, "VERSION")
            source.write_text(f"{self.metadata.version}\n")
            build_data["force_include"][str(source)] = VERSION

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        self._scratch.cleanup()
