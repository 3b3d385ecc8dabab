"""Describes one run of a package manager in a scratch copy of a project."""

import json
import os
import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from podling.deploy.dependencies import installers
from podling.deploy.dependencies.node.tools import Tool
from podling.deploy.dependencies.node_workspace import MANIFEST, read_json


@dataclass(frozen=True, slots=True)
class Job:
    """What to install, and where. Methods raise ValueError and OSError."""

    tool: Tool
    root: Path
    packages: list[Path]
    """The directories of the workspace's packages in the copy."""
    member: str
    """The relative path of the only member that is needed, or "" if all are."""
    lock: str
    with_dev: bool
    other_platform: Mapping[str, str]
    """The `os`, `cpu` and `libc` to install for, unless they are this machine's. If they are given,
    no install script may run.
    """
    variables: Mapping[str, str]

    def run(self, arguments: Iterable[str], stale: str, **variables: str) -> str:
        """Run the tool, and return its output. `stale` is the pattern of the tool's complaint about
        a lock file that is out of date.
        """
        tool = self.tool
        variables = {**tool.variables, **self.variables, **variables}
        if tool.folder:
            variables["PATH"] = f"{tool.folder}/bin:{os.environ.get('PATH', os.defpath)}"
        try:
            return installers.run([*tool.command, *arguments], self.root, variables)
        except installers.InstallerFailed as failure:
            is_stale = self.lock and re.search(stale, "\n".join(failure.lines))
            failure.args = (self.stale_message if is_stale else self._failure_message,)
            if is_stale and tool.name == "npm":
                failure.lines = ()  # Its last lines only explain the options of `npm ci`.
            raise

    def edit_manifests(self, edit: Callable[[Path, dict[str, Any]], object]) -> None:
        for each in self.packages:
            manifest = read_json(each / MANIFEST)
            before = json.dumps(manifest)
            edit(each, manifest)
            if json.dumps(manifest) != before:
                (each / MANIFEST).write_text(json.dumps(manifest, indent=2))

    @property
    def stale_message(self) -> str:
        return (
            f"its {self.lock} does not match its package.json or its settings, says {self.tool}; "
            f"update it with: {self.tool.name} install"
        )

    @property
    def _failure_message(self) -> str:
        settings = ".yarnrc.yml" if self.tool.is_modern_yarn else ".npmrc"
        return (
            f"{self.tool} cannot install its dependencies; its output above says why. If a "
            f"download failed, check the registry and the credentials in your {settings}. If a "
            "package failed to build, update that package, or use a Dockerfile and --build"
        )
