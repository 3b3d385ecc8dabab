"""Decides whether a directory needs dependencies installed, and caches the installations."""

import contextlib
import socket
from collections.abc import Callable
from functools import cached_property
from pathlib import Path

from podling.deploy.dependencies.cache import Cache
from podling.deploy.dependencies.installers import InstallerFailed
from podling.deploy.dependencies.node.project import NodeProject
from podling.deploy.dependencies.python.project import PythonProject
from podling.deploy.dependencies.usage import NODE, PYTHON, Usage
from podling.deploy.model import Project
from podling.deploy.packing.packing import Destination


class Directory:
    """One packed directory of a project, and the cluster for which its dependencies are meant.

    Methods raise ValueError and OSError.
    """

    def __init__(
        self,
        directory: Path,
        project: Project,
        to: Destination,
        cache: Cache,
        say: Callable[[str], None],
    ) -> None:
        self.path = directory
        self.services = project.services
        self.own = [each for each in project.services if each.build == str(directory)]
        self.install = project.install if self.own else False
        self.usage = Usage(directory, project.services, project.settings)
        self.platform = to.platform
        self.is_here = to.layout is not None or to.platform.host == socket.gethostname()
        self._cache = cache
        self.say = say

    @cached_property
    def python(self) -> PythonProject:
        try:
            return PythonProject(self.path)
        except AttributeError, TypeError:
            raise ValueError(
                "its pyproject.toml or uv.lock is malformed; correct the file"
            ) from None

    @cached_property
    def node(self) -> NodeProject:
        try:
            return NodeProject(self.path, self.usage)
        except AttributeError, TypeError:
            raise ValueError(
                "its package.json or its lock file is malformed; correct the file"
            ) from None

    def may_run(self, language: str) -> bool:
        programs = {}
        with contextlib.suppress(ValueError):  # A bad lock file is reported on installing.
            programs[NODE] = self.node.programs
        with contextlib.suppress(ValueError):
            names = {each.name.lower() for each in self.python.requirements}
            programs[PYTHON] = self.python.scripts | names
        return self.usage.may_run(language, programs)

    def is_wanted(self, language: str, file: Callable[[], str]) -> bool:
        if self.install is False:
            return False
        if self.install or self.may_run(language):
            return bool(file())
        with contextlib.suppress(ValueError):
            if name := file():
                self.say(
                    f"note: nothing is installed from {name}, because no command seems to run "
                    f"{language}; --install would do it anyway"
                )
        return False

    def leave_out(self, environment: Path | None, why: str) -> None:
        if why:
            self.say(f"note: left out {environment}, which does not fit the cluster: {why}")

    def entry(self, key: str, what: str, install: Callable[[Path, Path], None]) -> Path:
        def make(entry: Path, scratch: Path) -> None:
            self.say(f"installing {what} on {self.platform.name}")
            try:
                install(entry, scratch)
            except InstallerFailed as failure:
                for line in failure.lines:
                    self.say(f"  | {line.replace(str(scratch), '')}")
                raise

        return self._cache.entry(key, make)


def misfit(environment: Path, why: str, files: str) -> str:
    return (
        f"{environment} does not fit the cluster: {why}. With {files}, and without --no-install, "
        "a deploy installs one that does. If the project needs none, remove or deactivate it"
    )
