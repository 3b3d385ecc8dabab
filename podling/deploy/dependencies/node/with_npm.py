"""Installs a project's `node_modules` with npm, for the cluster's platform.

Install scripts compile and download for the machine that runs them, so they are run only if this
machine has the cluster's platform. Most native packages need none, because they ship a binary for
each platform.
"""

import json
import os
import shutil
from collections.abc import Set
from pathlib import Path
from typing import Any, Final

from podling.cluster import platforms
from podling.cluster.platforms import Platform
from podling.deploy.dependencies import installers
from podling.deploy.dependencies.inputs import Inputs
from podling.deploy.packing import foreign_environments

MODULES: Final = "node_modules"
LOCKS: Final = "npm-shrinkwrap.json", "package-lock.json"
_INPUTS: Final = "package.json", ".npmrc", "patches", "prisma"
"""The files besides the lock file that affect an installation. A project's `postinstall` script
often reads `patches` or `prisma`.
"""


class NodeProject:
    """The Node.js dependencies that the lock file of one directory declares.

    The constructor and the methods raise ValueError and OSError.
    """

    def __init__(self, directory: Path, words: Set[str]) -> None:
        """Read the lock file. `words` are the words of the services' commands.

        Development dependencies are installed only if `words` names one of their programs.
        """
        self.file = next((each for each in LOCKS if (directory / each).is_file()), "")
        """The file from which to install, or "" if there is nothing to install."""
        self.inputs = Inputs(directory, {directory / each for each in (*LOCKS, *_INPUTS)})
        lock = _json(directory / self.file) if self.file else {}
        packages: dict[str, dict[str, Any]] = lock.get("packages") or lock.get("dependencies", {})
        self.programs = {name for it in packages.values() for name in it.get("bin", ())}
        own = {name for it in packages.values() if not it.get("dev") for name in it.get("bin", ())}
        self.with_dev = bool(words & self.programs - own)
        self._packages = {
            at: it for at, it in packages.items() if self.with_dev or not it.get("dev")
        }
        if not self._packages.keys() - {""}:
            self.file = ""
        for each in self._packages.values():
            source = str(each.get("resolved", ""))
            path = Path(os.path.normpath(directory / source.removeprefix("file:")))
            if each.get("link"):
                self.inputs.linked.add(path)
                self.inputs.paths.add(path / "package.json")
            elif source.startswith("file:"):
                self.inputs.paths.add(path)

    @property
    def scripted(self) -> list[str]:
        """The paths of the packages that need their install scripts to be run."""
        found = self._packages.items()
        return [at for at, it in found if it.get("hasInstallScript") and not it.get("optional")]

    def places(self, entry: Path) -> dict[str, str]:
        """Return the `node_modules` directories that were installed into the cache directory
        `entry`, each with its relative path in the project.
        """
        return {str(entry / each): each for each in self._places() if (entry / each).is_dir()}

    def install(self, platform: Platform, entry: Path, scratch: Path) -> None:
        if not (npm := shutil.which("npm")):
            raise ValueError(
                f"npm is needed for its {self.file}; install Node.js, or add --no-install"
            )
        if outside := [it for it in self.inputs.linked if self.inputs.project not in it.parents]:
            raise ValueError(
                f"it depends on {outside[0]}, which is outside it and is not packed; move that "
                "package into the directory"
            )
        copy = self.inputs.copy(scratch)
        manifest = _json(copy / "package.json")
        # `prepare` sets up a developer's checkout, mostly with a tool that is not installed here.
        manifest.get("scripts", {}).pop("prepare", None)
        (copy / "package.json").write_text(json.dumps(manifest))
        options = [f"--{key}={it}" for key, it in foreign_environments.npm_names(platform).items()]
        options += ["--include=dev" if self.with_dev else "--omit=dev", "--no-audit", "--no-fund"]
        if not runs_scripts(platform):
            options.append("--ignore-scripts")
        variables = {"npm_config_update_notifier": "false"}
        if platform.node and platform.node_abi != platforms.own().node_abi:
            variables["npm_config_target"] = platform.node
        installers.run([npm, "ci", *options], copy, variables)
        for place in filter(lambda each: (copy / each).is_dir(), self._places()):
            if why := foreign_environments.of_modules(copy / place, platform):
                raise ValueError(_error_message(why))
        if not runs_scripts(platform):
            self._check_nothing_is_uncompiled(copy, platform)
        for link in (copy / at for at, it in self._packages.items() if it.get("link")):
            _point_at_project(link, scratch)
        for program in copy.glob(f"{MODULES}/.bin/*"):
            _point_at_project(program, scratch)
        for place in filter(lambda each: (copy / each).is_dir(), self._places()):
            (entry / place).parent.mkdir(parents=True, exist_ok=True)
            (copy / place).rename(entry / place)

    def _places(self) -> list[str]:
        """Return the relative paths of the project's `node_modules` and those of its workspace
        packages.
        """
        inner = (os.path.relpath(it / MODULES, self.inputs.project) for it in self.inputs.linked)
        return [MODULES, *sorted(inner)]

    def _check_nothing_is_uncompiled(self, copy: Path, platform: Platform) -> None:
        for place in self.scripted:
            # Optional dependencies are the usual way to bring a file for each system.
            if (copy / place / "binding.gyp").exists() and not (
                self._packages[place].get("optionalDependencies")
                or any(
                    not foreign_environments.of_program(each, platform)
                    for each in (copy / place).rglob("*.node")
                )
            ):
                raise ValueError(_error_message(f"{place or 'the project'} must be compiled"))


def runs_scripts(platform: Platform) -> bool:
    own = platforms.own()
    is_alike = own.name == platform.name and bool(own.glibc) == bool(platform.glibc)
    return is_alike and os.uname().sysname == "Linux"


def _error_message(why: str) -> str:
    return (
        f"this machine cannot install its dependencies for the cluster: {why}. Deploy from a "
        "machine like the cluster's, or build an image with --build"
    )


def _point_at_project(link: Path, scratch: Path) -> None:
    """Redirect a symbolic link from the temporary copy of the project to the project itself."""
    if link.is_symlink():
        target = Path(os.path.normpath(link.parent / link.readlink()))
        if target.is_relative_to(scratch) and MODULES not in target.relative_to(scratch).parts:
            link.unlink()
            link.symlink_to("/" / target.relative_to(scratch))


def _json(path: Path) -> dict[str, Any]:
    try:
        return dict(json.loads(path.read_bytes()))
    except TypeError, ValueError:
        raise ValueError(f"{path.name} is not a JSON object") from None
