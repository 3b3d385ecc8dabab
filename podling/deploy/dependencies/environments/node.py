"""Chooses the `node_modules` to pack or build a directory with, and installs missing ones."""

import contextlib
import os
import re
import shutil
from collections.abc import Iterable
from functools import cached_property
from pathlib import Path

from podling.aiokit.files.file_trees import remove_tree
from podling.cluster.platforms import Platform
from podling.deploy.dependencies.environments.directory import Directory, misfit
from podling.deploy.dependencies.node import relocation
from podling.deploy.dependencies.node.choice import Choice
from podling.deploy.dependencies.node.installation import TREE, Installation, is_like_this_machine
from podling.deploy.dependencies.node.members import AROUND, Member
from podling.deploy.dependencies.node.tools import RUN_SETTINGS, Tool, Tools
from podling.deploy.dependencies.node_workspace import (
    DEVELOPMENT,
    LOCKS,
    MANIFEST,
    MODULES,
    PRODUCTION,
    declared,
)
from podling.deploy.dependencies.usage import NODE
from podling.deploy.packing import foreign_environments
from podling.node.runtime.packed_label import PACKAGE_MANAGER

_TOOLS = "npm", "yarn", "pnpm"


class NodeEnvironment:
    """Finds or installs the Node.js dependencies of one directory.

    Methods raise ValueError and OSError.
    """

    def __init__(self, directory: Directory) -> None:
        self._directory = directory
        self._own = directory.path / MODULES
        self._runs_postinstall = True

    @property
    def tool(self) -> str:
        """The package manager that runs the project's scripts: `npm`, `yarn` or `pnpm`."""
        name = self._directory.node.choice.name
        return name if name in _TOOLS else "npm"

    @cached_property
    def is_own(self) -> bool:
        """Whether the folder's own `node_modules` is what gets packed."""
        # Docker leaves an empty one where it has mounted a volume.
        if not any(self._own.glob("[!.]*")) or self._why_unfit or self._directory.install:
            return False
        with contextlib.suppress(ValueError):  # No file needs to be valid for packing it.
            # A member's packages lie above it.
            return self._directory.install is False or not self._directory.node.workspace.is_member
        return True

    def to_pack(self, *, runs_postinstall: bool = True) -> dict[str, str]:
        """Install what is needed, and return each installed directory with its path in the project.

        The result has no `node_modules` if the folder's own is packed, or if none is needed.
        `runs_postinstall` tells whether installing runs the directory's own `postinstall` script.
        """
        self._runs_postinstall = runs_postinstall
        directory, places = self._directory, {}
        if not self.is_own and directory.is_wanted(NODE, lambda: directory.node.file):
            directory.leave_out(self._own, self._why_unfit)
            places = self._installed_modules()
        elif self._why_unfit and directory.may_run(NODE):
            raise ValueError(misfit(self._own, self._why_unfit, "a package.json"))
        return {str(at): it for at, it in (places | self._tool_to_pack()).items()}

    def prepare_build(self, copy: Path) -> list[Path]:
        """Give a copy of the project writable packages for this machine, including those for
        development, and return the directories that a build needs first on its PATH.
        """
        if not (self._directory.path / MANIFEST).is_file():
            return []
        path, places = self._directory.path, self._modules_to_build_with()

        def redirect(target: Path) -> Path:
            # The cache, and so the copy, may lie in the project.
            is_of_project = target.is_relative_to(path) and not target.is_relative_to(copy)
            return copy / target.relative_to(path) if is_of_project else target

        for source, place in places.items():
            if (copy / place).is_symlink():
                (copy / place).unlink()
            elif (copy / place).exists():
                remove_tree(copy / place)
            relocation.copy_tree(source, copy / place)
            relocation.redirect_links(copy / place, redirect)
        workspace = self._directory.node.workspace
        scripts = (workspace.manifests[path].get("scripts") or {}).items()
        words = re.findall(r"\w+", " ".join(str(it) for at, it in scripts if "build" in at))
        tools = [self._runner(it) for it in _TOOLS if it == self.tool or it in words]
        for each in tools:
            if each.folder and each.is_modern_yarn:
                (copy / PACKAGE_MANAGER).mkdir(exist_ok=True)
                shutil.copy(each.folder / RUN_SETTINGS, copy / PACKAGE_MANAGER)
        return [*(it.folder / "bin" for it in tools if it.folder), copy / MODULES / ".bin"]

    @cached_property
    def _why_unfit(self) -> str:
        return foreign_environments.of_modules(self._own, self._directory.platform)

    @cached_property
    def _tools(self) -> Tools:
        return Tools(self._directory.entry, self._directory.node.workspace.root)

    def _installed_modules(self) -> dict[Path, str]:
        project, platform = self._directory.node, self._directory.platform
        if not platform.node:
            raise ValueError(
                "the cluster has no Node.js; install it on each machine, or build an image with "
                "--build"
            )
        self._explain_choice()
        installation, entry = self._install(platform, with_dev=project.with_dev)
        if not project.with_dev and project.may_need_dev(programs := self._programs(entry)):
            of_dev = self._programs(self._install(None, with_dev=True)[1]) - programs
            if of_dev & self._directory.usage.words:
                installation, entry = self._install(platform, with_dev=True)
        if warning := installation.warning(entry):
            self._directory.say(warning)
        for each in project.workspace.deployed[1:] if project.workspace.is_member else ():
            if "build" in (project.workspace.manifests[each].get("scripts") or ()):
                self._directory.say(
                    f"warning: {each} is packed without running its build script, and without "
                    f"what git ignores; if it must be built, deploy {project.workspace.root}"
                )
        return self._places(entry)

    def _explain_choice(self) -> None:
        project, say = self._directory.node, self._directory.say
        root, name, lock = project.workspace.root, project.choice.name, project.choice.lock
        others = ", ".join(it for it in LOCKS if it != lock and (root / it).is_file())
        if others and not lock:
            raise ValueError(
                f"its package.json names {name}, which does not read its {others}; correct "
                f"packageManager there, or write a lock file with: {name} install"
            )
        if others:
            say(f"note: {lock} is used, not {others}; packageManager in package.json can choose")
        elif not lock:
            say(
                "note: nothing is locked, so another machine may install other versions; write a "
                f"lock file with: {name} install"
            )

    def _install(self, platform: Platform | None, *, with_dev: bool) -> tuple[Installation, Path]:
        project = self._directory.node
        if (name := project.choice.name) not in _TOOLS:
            raise ValueError(
                f"it uses {name}, and a deploy installs only with npm, Yarn and pnpm. Run "
                f'"{name} install" on a machine like the cluster\'s, so that its node_modules is '
                "packed, or use a Dockerfile and --build"
            )
        tool = self._tools.get(project.choice)
        installation = Installation(project, tool, platform, with_dev, self._runs_postinstall)
        file = project.file or project.choice.lock or MANIFEST
        purpose = f"Node.js {platform.node}" if platform else "development"
        what = f"{file} with {tool}, for {purpose}"
        return installation, self._directory.entry(installation.key, what, installation.make)

    def _places(self, entry: Path) -> dict[Path, str]:
        workspace = self._directory.node.workspace
        if not workspace.is_member:
            return self._modules_in(entry / TREE)
        member = Member(workspace, entry / TREE)
        what = f"the links of {workspace.directory.name} to its workspace"
        entry = self._directory.entry(member.key, what, member.make)
        return {entry / each: each for each in (MODULES, AROUND)}

    def _modules_in(self, tree: Path) -> dict[Path, str]:
        project = self._directory.node
        places = (os.path.relpath(it / MODULES, project.workspace.root) for it in project.packages)
        return {tree / it: it for it in places if (tree / it).is_dir() and it[:3] != "../"}

    def _programs(self, entry: Path) -> set[str]:
        return {it.name for each in self._modules_in(entry / TREE) for it in each.glob(".bin/*")}

    def _modules_to_build_with(self) -> dict[Path, str]:
        directory, project = self._directory, self._directory.node
        # A folder that no service runs, such as a client's, is installed only for building.
        if (directory.own and directory.install is False) or (
            self.is_own and self._own_can_build()
        ):
            if project.workspace.is_member:
                return {self._own: MODULES} if self._own.is_dir() else {}
            return self._modules_in(directory.path)
        if not project.has_dependencies:
            return {}
        return self._places(self._install(None, with_dev=True)[1])

    def _own_can_build(self) -> bool:
        def are_there(package: Path, names: Iterable[str]) -> bool:
            return all(
                (package / MODULES / it).exists() or (self._own / it).exists() for it in names
            )

        workspace = self._directory.node.workspace
        manifests, is_alike = (
            workspace.manifests.items(),
            is_like_this_machine(self._directory.platform),
        )
        return (
            is_alike
            and not workspace.is_member
            and all(are_there(at, declared(it, PRODUCTION[0], DEVELOPMENT)) for at, it in manifests)
        )

    def _tool_to_pack(self) -> dict[Path, str]:
        """Return the package manager that a command names, unless the pod's own npm will do."""
        directory = self._directory
        named = [each for each in _TOOLS if each in directory.usage.words]
        if not named or directory.install is False or not (directory.path / MANIFEST).is_file():
            return {}
        if self.is_own and named == ["npm"]:
            return {}
        name = self.tool if self.tool in named and self.tool != "npm" else named[-1]
        is_alike = is_like_this_machine(directory.platform)
        tool = self._runner(name, None if is_alike else directory.platform)
        return {tool.folder: PACKAGE_MANAGER} if tool.folder else {}

    def _runner(self, name: str, platform: Platform | None = None) -> Tool:
        """Return the version of a tool that runs the directory's scripts."""
        project = self._directory.node
        if name == project.choice.name:
            tool = self._tools.get(project.choice, platform)
            # Yarn 2 and later run nothing without the lock file, which is then not packed.
            if not (
                tool.is_modern_yarn and (project.workspace.is_member or not project.choice.lock)
            ):
                return tool
        return self._tools.get(Choice(name), platform)
