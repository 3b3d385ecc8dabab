"""Fetches a package manager from the user's registry, and makes it runnable anywhere."""

import json
import re
import shlex
import shutil
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

from podling.cluster.platforms import Platform
from podling.deploy.dependencies import installers
from podling.deploy.dependencies.inputs import Inputs
from podling.deploy.dependencies.node import versions
from podling.deploy.dependencies.node.choice import YARN_SETTINGS, Choice
from podling.deploy.dependencies.node_workspace import (
    MANIFEST,
    MODULES,
    read_json,
    read_text,
    read_yaml,
)
from podling.deploy.packing import foreign_environments
from podling.node.runtime.packed_label import PACKAGE_MANAGER

RUN_SETTINGS: Final = "yarnrc.yml"
"""The settings with which Yarn 2 and later run scripts. The project's own file may need variables
that a pod lacks, or is not packed because it has a token.
"""
_KEPT_SETTINGS: Final = (
    "catalog", "catalogs", "defaultProtocol", "enableTransparentWorkspaces", "packageExtensions",
    "plugins",
)  # fmt: skip
_ABOUT: Final = "about.json"
_MODERN_YARN: Final = "@yarnpkg/cli-dist"
_EXACT: Final = re.compile(r"\d+\.\d+\.\d+(-[\w.]+)?")
_PNPM: Final = {
    "manage_package_manager_versions": "false",
    "package_manager_strict": "false",
    "pm_on_fail": "ignore",
    "update_notifier": "false",
    "verify_deps_before_run": "false",
}


type Cached = Callable[[str, str, Callable[[Path, Path], None]], Path]
"""Returns the cache's entry for a key. The other arguments describe and make a missing one."""


@dataclass(frozen=True, slots=True)
class Tool:
    """A package manager in one version."""

    name: str
    version: str = ""
    folder: Path | None = None
    """The directory with the tool's files and a `bin` directory, or None for the user's npm."""
    script: str = ""
    """The tool's main file in `folder`."""

    def __str__(self) -> str:
        return f"{self.name} {self.version}".strip()

    @property
    def major(self) -> int:
        return int(self.version.partition(".")[0] or 0)

    @property
    def is_modern_yarn(self) -> bool:
        return self.name == "yarn" and self.major > 1

    @property
    def command(self) -> list[str]:
        return ["node", str(self.folder / self.script)] if self.folder else [versions.npm()]

    @property
    def variables(self) -> dict[str, str]:
        """The variables that keep the tool from replacing itself or installing on its own."""
        if self.name == "pnpm":
            return self.settings(_PNPM)
        if self.is_modern_yarn:
            return {
                "YARN_IGNORE_PATH": "1",
                "YARN_NODE_LINKER": "node-modules",
                "YARN_ENABLE_TELEMETRY": "0",
            }
        if self.name == "yarn":
            return {"YARN_IGNORE_PATH": "1", "SKIP_YARN_COREPACK_CHECK": "1"}
        return dict(versions.QUIET)

    def settings(self, values: Mapping[str, str]) -> dict[str, str]:
        """Return the variables that give npm, pnpm or Yarn 1 these settings."""
        prefix = "pnpm" if self.name == "pnpm" and self.major > 10 else "npm"
        return {f"{prefix}_config_{name}": each for name, each in values.items()}


class Tools:
    """Provides package managers for one project. Methods raise ValueError and OSError."""

    def __init__(self, cached: Cached, root: Path) -> None:
        """`root` is the directory with the project's settings."""
        self._cached = cached
        self._root = root

    def get(self, choice: Choice, platform: Platform | None = None) -> Tool:
        """Return the chosen tool for a platform, or else for this machine."""
        if choice.name == "npm" and not choice.named:
            return Tool("npm")
        # Only pnpm has native files.
        names = foreign_environments.npm_names(platform) if platform else {}
        options = [f"--{at}={it}" for at, it in names.items() if choice.name == "pnpm"]
        inputs = Inputs(self._root, {choice.program} if choice.program else set())
        # The user's own npm serves as long as it fits.
        own = Path(versions.npm()).stat().st_ctime_ns if choice.name == "npm" else 0
        wanted = choice.name, choice.named, choice.suitable, own
        key = inputs.key("tool", wanted, options, self._run_settings(), self._unset_variables())
        what = f"{choice.name} {choice.named or choice.suitable}"
        if choice.program:
            what = f"yarn from {choice.program.name}"
        entry = self._cached(key, what, partial(self._fetch, choice, options))
        if not (about := read_json(entry / _ABOUT)):
            return Tool("npm")
        return Tool(choice.name, about["version"], entry, about["script"])

    def _fetch(self, choice: Choice, options: list[str], entry: Path, scratch: Path) -> None:
        (scratch / MANIFEST).write_text("{}")
        (scratch / ".npmrc").write_text(read_text(self._root / ".npmrc"))
        if choice.name == "npm" and versions.newest(None, [choice.named], scratch):
            return
        if choice.program:
            versions.npm()
            script = f"yarn{choice.program.suffix}"
            shutil.copy(choice.program, entry / script)
            (entry / MANIFEST).write_text("{}")  # The project's own may declare ES modules.
            command = ["node", str(entry / script), "--version"]
            version = installers.run(command, scratch, {"YARN_IGNORE_PATH": "1"}).split()[-1]
        else:
            package, version = _download(choice, options, scratch)
            (scratch / MODULES).rename(entry / MODULES)
            (entry / MODULES / ".package-lock.json").unlink(missing_ok=True)
            folder = f"{MODULES}/{package}"
            main = read_json(entry / folder / MANIFEST)["bin"][choice.name]
            # Since version 12, pnpm's own program is a placeholder for a script to replace.
            script = f"{folder}/{'bin/pnpm.mjs' if main == 'pnpm' else main}"
        (entry / _ABOUT).write_text(json.dumps({"version": version, "script": script}))
        self._write_program(Tool(choice.name, version, entry, script), entry)

    def _write_program(self, tool: Tool, entry: Path) -> None:
        variables = tool.variables
        if tool.is_modern_yarn:
            (entry / RUN_SETTINGS).write_text(self._run_settings())
            variables["YARN_RC_FILENAME"] = f"{PACKAGE_MANAGER}/{RUN_SETTINGS}"
        lines = ["#!/bin/sh", *(f"export {at}={shlex.quote(it)}" for at, it in variables.items())]
        if tool.name == "yarn":
            lines += [f'export {each}="${{{each}-}}"' for each in self._unset_variables()]
        lines.append(f'exec node "${{0%/*}}/../{tool.script}" "$@"\n')
        (entry / "bin").mkdir()
        (entry / "bin" / tool.name).write_text("\n".join(lines))
        (entry / "bin" / tool.name).chmod(0o755)

    def _run_settings(self) -> str:
        settings = read_yaml(self._root / YARN_SETTINGS)
        return json.dumps({at: settings[at] for at in _KEPT_SETTINGS if at in settings})

    def _unset_variables(self) -> list[str]:
        """Return the variables in the project's .npmrc, without which Yarn 1 runs no script."""
        return sorted({*re.findall(r"\$\{([A-Za-z_]\w*)\}", read_text(self._root / ".npmrc"))})


def _download(choice: Choice, options: list[str], scratch: Path) -> tuple[str, str]:
    """Install a tool into `scratch`, and return the name and version of its package."""
    try:
        version = choice.named if _EXACT.fullmatch(choice.named) else _newest(choice, scratch)
        package = _package(choice.name, version)
        command = [versions.npm(), "install", f"{package}@{version}", f"--prefix={scratch}"]
        command += ["--ignore-scripts", "--include=optional", "--no-audit", "--no-fund", *options]
        installers.run(command, scratch, versions.QUIET)
    except installers.InstallerFailed as failure:
        failure.args = (
            f"npm cannot fetch {choice.name} {choice.named or choice.suitable}; its output above "
            "says why. Check that version, and the registry and credentials in your .npmrc",
        )
        raise
    return package, version


def _newest(choice: Choice, scratch: Path) -> str:
    """Return the newest version that the project allows, if possible one that suits its lock."""
    for ranges in ([choice.suitable, choice.named], [choice.named]):
        package = _package(choice.name, ranges[0])
        command = [versions.npm(), "view", package, "versions", "--json"]
        listed = re.findall(r'"(\d+\.\d+\.\d+)"', installers.run(command, scratch, versions.QUIET))
        if any(ranges) and (version := versions.newest(listed, ranges, scratch)):
            return version
    raise ValueError(
        f"your registry has no {choice.name} {choice.named or choice.suitable}; name a version "
        "that it has as packageManager in package.json"
    )


def _package(name: str, version: str) -> str:
    return _MODERN_YARN if name == "yarn" and re.match(r"\D*([2-9]|\d\d)", version) else name
