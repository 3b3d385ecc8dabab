"""Hatch build hook: adds the version and the gRPC API's `.proto` file to sdists and wheels."""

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
        is_sdist = Path(self.root, VERSION).exists()
        if version != "editable" and not is_sdist:
            source = Path(self._scratch.name, "VERSION")
            source.write_text(f"{self.metadata.version}\n")
            build_data["force_include"] |= {str(source): VERSION, f"proto/{PROTO}": PROTO}

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        self._scratch.cleanup()
