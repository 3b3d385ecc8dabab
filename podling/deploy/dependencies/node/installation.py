"""Installs a project's packages into a cache entry, with the project's own package manager.

Install scripts compile and download for the machine that runs them, so they are run only if this
machine has the cluster's platform. Most native packages need none, because they ship a binary for
each platform.
"""

import json
import os
import shutil
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from podling.cluster import platforms
from podling.cluster.platforms import Platform
from podling.deploy.dependencies.node import (
    install_scripts,
    relocation,
    versions,
    with_npm,
    with_pnpm,
    with_yarn,
)
from podling.deploy.dependencies.node.job import Job
from podling.deploy.dependencies.node.project import NodeProject
from podling.deploy.dependencies.node.tools import Tool
from podling.deploy.dependencies.node_workspace import MANIFEST, MODULES, read_json
from podling.deploy.packing import foreign_environments

TREE: Final = "tree"
"""The directory in a cache entry that has each `node_modules` at its path in the workspace."""
_SKIPPED: Final = "skipped.json"
_FOR_A_CHECKOUT: Final = "prepublish", "preprepare", "prepare", "postprepare"
"""These scripts set up a developer's checkout, mostly with a tool that is not installed here."""
_ELSEWHERE: Final = "deploy from a machine like the cluster's, or build an image with --build"


@dataclass(frozen=True, slots=True)
class Installation:
    """One way to install a project. Methods raise ValueError and OSError."""

    project: NodeProject
    tool: Tool
    platform: Platform | None
    """The cluster's platform, or None if the packages are for a build on this machine."""
    with_dev: bool
    runs_postinstall: bool

    @property
    def key(self) -> str:
        to, workspace = self.platform or platforms.own(), self.project.workspace
        target = to.name, to.libc, to.node_abi, self._engines and to.node, not self.platform
        scripts = self._runs_scripts, self.runs_postinstall, install_scripts.user_settings()
        what = self.project.choice.lock, self._member, workspace.is_member and workspace.root
        return self.project.inputs.key(str(self.tool), what, self.with_dev, target, scripts)

    def make(self, entry: Path, scratch: Path) -> None:
        self._check_project(scratch)
        root = self.project.inputs.copy(scratch)
        packages = [self._moved(each, root) for each in self.project.packages]
        recorder = install_scripts.Recorder(scratch, root)
        job = self._job(root, recorder.shell)
        job.edit_manifests(lambda package, manifest: self._edit(package, manifest, root))
        has_run = _run(job, recorder)
        places = [each / MODULES for each in packages if (each / MODULES).is_dir()]
        manifests = {each: read_json(each / MANIFEST) for each in packages}
        for place in places:
            manifests |= foreign_environments.manifests(place)
        ran = {at for at, it in manifests.items() if has_run(at, str(it.get("name")))}
        scripted = {at for at, it in manifests.items() if install_scripts.has_any(at, it)}
        names = {at: str(manifests[at].get("name") or "the project") for at in scripted - ran}
        if self.platform:
            self._check_result(self.platform, places, names, manifests)
        (entry / _SKIPPED).write_text(json.dumps({"names": sorted({*names.values()})}))
        for each in scripted & ran:
            relocation.remove_leftovers(each)
        self._move(places, root, entry / TREE)

    def warning(self, entry: Path) -> str:
        """Return what to tell the user about the install scripts that did not run, or ""."""
        if not (names := read_json(entry / _SKIPPED)["names"]):
            return ""
        start = f"warning: the install scripts of {', '.join(names)} were not run, because"
        if not self._runs_scripts:
            return f"{start} this machine is unlike the cluster's; if they are needed, use --build"
        remedy = install_scripts.remedy(self.tool, {*names})
        return f"{start} {self.tool} blocks them. If they are needed, {remedy}"

    @property
    def _runs_scripts(self) -> bool:
        return not self.platform or is_like_this_machine(self.platform)

    @property
    def _member(self) -> str:
        workspace = self.project.workspace
        return os.path.relpath(workspace.directory, workspace.root) if workspace.is_member else ""

    @property
    def _engines(self) -> str:
        """The range of Node.js versions of the directory, or else of its workspace's root."""
        workspace = self.project.workspace
        for each in (workspace.directory, workspace.root):
            match workspace.manifests[each]:
                case {"engines": {"node": str(wanted)}}:
                    return wanted
        return ""

    def _moved(self, path: Path, root: Path) -> Path:
        return root / path.relative_to(self.project.workspace.root)

    def _check_project(self, scratch: Path) -> None:
        root = self.project.workspace.root
        if outside := [it for it in self.project.packages if not it.is_relative_to(root)]:
            raise ValueError(
                f"it depends on {outside[0]}, which is outside it and is not packed; move that "
                "package into the directory"
            )
        versions.npm()
        node, wanted = self.platform.node if self.platform else "", self._engines
        if node and wanted and not versions.newest([node], [wanted], scratch):
            raise ValueError(
                f'its package.json asks for Node.js "{wanted}" in engines.node, and the cluster '
                f"has {node}. Allow that version there, install a fitting Node.js on each machine, "
                "or build an image with --build"
            )

    def _job(self, root: Path, shell: Path) -> Job:
        variables = self.tool.settings({"script_shell": str(shell)})
        if self.with_dev:
            variables["NODE_ENV"] = "development"
        if self.platform and self.platform.node_abi != platforms.own().node_abi:
            variables["npm_config_target"] = self.platform.node
        elif (headers := _own_headers()) and "npm_config_nodedir" not in os.environ:
            variables["npm_config_nodedir"] = headers
        is_other = self.platform and not self._runs_scripts
        other = foreign_environments.npm_names(self.platform) if self.platform and is_other else {}
        members = [self._moved(each, root) for each in self.project.workspace.manifests]
        lock = self.project.choice.lock
        return Job(self.tool, root, members, self._member, lock, self.with_dev, other, variables)

    def _edit(self, package: Path, manifest: dict[str, Any], root: Path) -> None:
        dropped = [*_FOR_A_CHECKOUT]
        if not self.runs_postinstall and package == root / self._member:
            dropped.append("postinstall")
        for each in dropped:
            (manifest.get("scripts") or {}).pop(each, None)
        if isinstance(engines := manifest.get("engines"), dict):
            engines.pop("node", None)  # The tool would compare it with this machine's.

    def _check_result(
        self,
        platform: Platform,
        places: list[Path],
        skipped: dict[Path, str],
        manifests: dict[Path, dict[str, Any]],
    ) -> None:
        start = "this machine cannot install its dependencies for the cluster"
        for place in places:
            if why := foreign_environments.of_modules(place, platform):
                raise ValueError(f"{start}: {why}; {_ELSEWHERE}")
        if names := {
            skipped[it] for it in install_scripts.uncompiled(skipped, manifests, platform)
        }:
            why = f"{', '.join(sorted(names))} must be compiled"
            if not self._runs_scripts:
                raise ValueError(f"{start}: {why}; {_ELSEWHERE}")
            remedy = install_scripts.remedy(self.tool, names)
            raise ValueError(f"{why}, but {self.tool} blocks the install script; {remedy}")

    def _move(self, places: list[Path], root: Path, tree: Path) -> None:
        def redirect(target: Path) -> Path:
            if target.is_relative_to(root) and MODULES not in target.relative_to(root).parts:
                return self.project.workspace.root / target.relative_to(root)
            return target

        tree.mkdir()
        for place in places:
            relocation.remove_records(place)
            relocation.redirect_links(place, redirect)
            if self.tool.name == "pnpm":
                relocation.make_programs_relative(place, root)
            (tree / place.relative_to(root)).parent.mkdir(parents=True, exist_ok=True)
            place.rename(tree / place.relative_to(root))


def is_like_this_machine(platform: Platform) -> bool:
    own = platforms.own()
    is_alike = own.name == platform.name and bool(own.glibc) == bool(platform.glibc)
    return is_alike and os.uname().sysname == "Linux"


def _run(job: Job, recorder: install_scripts.Recorder) -> Callable[[Path, str], bool]:
    """Install, and return what tells from a package's directory and name whether its install
    scripts have run. Yarn has no setting for their shell, but reports on them.
    """
    if job.tool.is_modern_yarn:
        built, own = with_yarn.install_modern(job), [] if job.other_platform else job.packages
        return lambda package, name: name in built or package in own
    if job.tool.name == "yarn":
        have_run = with_yarn.install_classic(job)
        return lambda *_: have_run
    (with_npm if job.tool.name == "npm" else with_pnpm).install(job)
    recorded = recorder.packages
    return lambda package, _: package in recorded


def _own_headers() -> str:
    """Return the prefix of this machine's Node.js if it has headers, which spares a download."""
    prefix = Path(os.path.realpath(shutil.which("node") or "/")).parent.parent
    return str(prefix) if (prefix / "include/node/common.gypi").is_file() else ""
