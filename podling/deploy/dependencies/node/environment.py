"""Chooses the `node_modules` to pack with a directory, and installs missing ones."""

from collections.abc import Sequence
from functools import partial

from podling.deploy.dependencies.directory import Directory, misfit
from podling.deploy.dependencies.node import with_npm
from podling.deploy.dependencies.node.with_npm import MODULES
from podling.deploy.dependencies.usage import NODE
from podling.deploy.packing import foreign_environments


class NodeEnvironment:
    """Finds or installs the Node.js dependencies of one directory.

    Methods raise ValueError and OSError.
    """

    def __init__(self, directory: Directory) -> None:
        self._directory = directory

    def to_pack(self) -> dict[str, str]:
        """Install `node_modules` if needed, and return each installed directory with its path in
        the project.

        The result is empty if the folder's own `node_modules` is packed, or if none is needed.
        """
        own = self._directory.path / MODULES
        why = foreign_environments.of_modules(own, self._directory.platform)
        # Docker leaves an empty one where it has mounted a volume.
        if any(own.glob("[!.]*")) and not (why or self._directory.install):
            return {}
        if self._directory.is_wanted(NODE, lambda: self._directory.node.file):
            self._directory.leave_out(own, why)
            return self._installed_modules()
        if why and self._directory.may_run(NODE):
            raise ValueError(misfit(own, why, "a package-lock.json"))
        return {}

    def _installed_modules(self) -> dict[str, str]:
        project, platform = self._directory.node, self._directory.platform
        if not platform.node:
            raise ValueError(
                "the cluster has no Node.js; install it on each machine, or build an image with "
                "--build"
            )
        runs_scripts = with_npm.runs_scripts(platform)
        settings: Sequence[object] = platform.name, platform.libc, platform.node_abi, runs_scripts
        key = project.inputs.key(project.file, project.with_dev, *settings)
        what = f"{project.file} with npm, for Node.js {platform.node}"
        entry = self._directory.entry(key, what, partial(project.install, platform))
        if project.scripted and not runs_scripts:
            names = (
                each.rpartition(f"{MODULES}/")[2] or "the project" for each in project.scripted
            )
            self._directory.say(
                f"warning: the install scripts of {', '.join(names)} were not run, because this "
                "machine is unlike the cluster's; if they are needed, use --build"
            )
        return project.places(entry)
