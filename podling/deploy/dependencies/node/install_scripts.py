"""Finds the packages whose install scripts have not run, and words what to do about them.

npm and pnpm have several settings that block scripts, mostly in silence. So the scripts that do run
are recorded, by the shell that runs them.
"""

import os
import re
import shlex
from collections.abc import Iterable, Mapping, Set
from pathlib import Path
from typing import Any, Final

from podling.cluster.platforms import Platform
from podling.deploy.dependencies.node.project import SETTINGS
from podling.deploy.dependencies.node.tools import Tool
from podling.deploy.dependencies.node_workspace import declared, read_text
from podling.deploy.packing import foreign_environments

_EVENTS: Final = {"preinstall", "install", "postinstall"}
_ABOUT_SCRIPTS: Final = re.compile(r"(?im)^.*(?:(?:ignore|enable|allow).*scripts|allow.*builds).*")


class Recorder:
    """A shell for install scripts that notes each package's directory. Methods raise OSError."""

    def __init__(self, scratch: Path, root: Path) -> None:
        self.shell = scratch / "recording-shell"
        self._log = scratch / "recorded"
        chosen = re.findall(r"(?m)^script-shell *= *\"?([^\"\r\n]+)", read_text(root / ".npmrc"))
        log, shell = shlex.quote(str(self._log)), shlex.quote((*chosen, "sh")[0])
        self.shell.write_text(f'#!/bin/sh\npwd -P >>{log}\nexec {shell} "$@"\n')
        self.shell.chmod(0o755)

    @property
    def packages(self) -> set[Path]:
        return {*map(Path, read_text(self._log).splitlines())}


def user_settings() -> list[str]:
    """Return the settings about scripts in the user's home and variables, for a cache key."""
    texts = [read_text(Path.home() / each) for each in SETTINGS]
    texts += (f"{at}={it}" for at, it in sorted(os.environ.items()))
    return _ABOUT_SCRIPTS.findall("\n".join(texts))


def has_any(package: Path, manifest: Mapping[str, Any]) -> bool:
    scripts = manifest.get("scripts")
    is_named = isinstance(scripts, dict) and any(scripts.get(each) for each in _EVENTS)
    return is_named or (_is_addon(package) and manifest.get("gypfile") is not False)


def uncompiled(
    skipped: Iterable[Path], manifests: Mapping[Path, Mapping[str, Any]], platform: Platform
) -> list[Path]:
    """Return those of the skipped packages that are needed, and cannot work without compiling."""
    optional = {it for each in manifests.values() for it in declared(each, "optionalDependencies")}
    required = {
        name
        for each in manifests.values()
        for name in declared(each, "dependencies").keys() - declared(each, "optionalDependencies")
    }

    def has_binary(package: Path) -> bool:
        # Optional dependencies are the usual way to bring a file for each system.
        helpers = declared(manifests[package], "optionalDependencies")
        folders = package, *(at for at, it in manifests.items() if it.get("name") in helpers)
        files = (file for each in folders for file in each.rglob("*.node"))
        return any(not foreign_environments.of_program(each, platform) for each in files)

    needed = (it for it in skipped if manifests[it].get("name") not in optional - required)
    return [each for each in needed if _is_addon(each) and not has_binary(each)]


def remedy(tool: Tool, names: Set[str]) -> str:
    """Return how to let a tool run the scripts of these packages."""
    if tool.is_modern_yarn:
        return 'set "enableScripts: true" in .yarnrc.yml, and no "built: false" in package.json'
    if tool.name == "yarn":
        return 'set "ignore-scripts false" in the project\'s .yarnrc'
    listed = " ".join(sorted(names))
    ways = {
        "npm": f"with npm 12, run: npm install; npm install-scripts approve {listed}",
        "pnpm": "with pnpm 10 or later, run: pnpm install; pnpm approve-builds",
    }
    return f"turn off ignore-scripts if your .npmrc sets it; {ways[tool.name]}"


def _is_addon(package: Path) -> bool:
    return (package / "binding.gyp").exists()
