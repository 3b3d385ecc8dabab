"""Chooses the `.venv` and `node_modules` to pack with a directory, and installs missing ones."""

import contextlib
import socket
import sys
from collections.abc import Callable, Sequence
from functools import cached_property, partial
from pathlib import Path

from podling.deploy.dependencies import python_use, with_npm, with_uv
from podling.deploy.dependencies.cache import Cache
from podling.deploy.dependencies.installers import InstallerFailed
from podling.deploy.dependencies.python_project import PythonProject
from podling.deploy.dependencies.usage import NODE, PYTHON, Usage
from podling.deploy.dependencies.with_npm import MODULES, NodeProject
from podling.deploy.model import Project
from podling.deploy.packing import foreign_environments
from podling.deploy.packing.packing import Destination
from podling.launcher.mapping import mapping_checks


class Environments:
    """Finds or installs the Python and Node.js dependencies of one directory of a project.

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
        self._directory = directory
        self._services = project.services
        self._own = [each for each in project.services if each.build == str(directory)]
        self._install = project.install if self._own else False
        self._usage = Usage(directory, project.services)
        self._platform = to.platform
        self._is_here = to.layout is not None or to.platform.host == socket.gethostname()
        self._cache = cache
        self._say = say

    def venv(self) -> str:
        """Return the virtual environment to pack, or ""."""
        found = mapping_checks.default_venv(self._directory)
        venv = found.resolve() if found else None
        if venv and not python_use.needs(str(self._directory), self._services, str(venv)):
            self._say(
                f"note: left out the active environment {venv}, because the project "
                "shows no sign of Python, such as a requirements.txt"
            )
            venv = None
        if venv and self._is_podlings(venv) and self._has_enough_without(venv):
            venv = None
        why = self._why_incompatible(venv) if venv else ""
        if venv and not (why or self._install or self._is_incidental(venv)):
            return str(venv)
        if self._is_wanted(PYTHON, lambda: self._python.file):
            self._leave_out(venv, why)
            return self._installed_venv()
        # Podling's own environment is often active by chance, so it is no reason to fail.
        if venv and why and not self._is_podlings(venv) and self._may_run(PYTHON):
            raise ValueError(_error_message(venv, why, "a uv.lock or a requirements.txt"))
        self._leave_out(venv, why)
        return str(venv) if venv and not why else ""

    def modules(self) -> dict[str, str]:
        """Install `node_modules` if needed, and return each installed directory with its path in
        the project.

        The result is empty if the folder's own `node_modules` is packed, or if none is needed.
        """
        own = self._directory / MODULES
        why = foreign_environments.of_modules(own, self._platform)
        # Docker leaves an empty one where it has mounted a volume.
        if any(own.glob("[!.]*")) and not (why or self._install):
            return {}
        if self._is_wanted(NODE, lambda: self._node.file):
            self._leave_out(own, why)
            return self._installed_modules()
        if why and self._may_run(NODE):
            raise ValueError(_error_message(own, why, "a package-lock.json"))
        return {}

    @cached_property
    def _python(self) -> PythonProject:
        try:
            return PythonProject(self._directory)
        except AttributeError, TypeError:
            raise ValueError(
                "its pyproject.toml or uv.lock is malformed; correct the file"
            ) from None

    @cached_property
    def _node(self) -> NodeProject:
        try:
            return NodeProject(self._directory, self._usage.words)
        except AttributeError, TypeError:
            raise ValueError(
                "its package-lock.json is malformed; write it again with: npm install"
            ) from None

    def _may_run(self, language: str) -> bool:
        programs = {}
        with contextlib.suppress(ValueError):  # A bad lock file is reported on installing.
            programs[NODE] = self._node.programs
        with contextlib.suppress(ValueError):
            names = {each.name.lower() for each in self._python.requirements}
            programs[PYTHON] = self._python.scripts | names
        return self._usage.may_run(language, programs)

    def _is_wanted(self, language: str, file: Callable[[], str]) -> bool:
        if self._install is False:
            return False
        if self._install or self._may_run(language):
            return bool(file())
        with contextlib.suppress(ValueError):
            if name := file():
                self._say(
                    f"note: nothing is installed from {name}, because no command seems to run "
                    f"{language}; --install would do it anyway"
                )
        return False

    def _is_podlings(self, venv: Path) -> bool:
        return venv == Path(sys.prefix).resolve() and not venv.is_relative_to(self._directory)

    def _has_enough_without(self, venv: Path) -> bool:
        with contextlib.suppress(ValueError):
            return not self._python.file and python_use.has_enough_without(
                self._directory, self._usage.words, venv
            )
        return False

    def _is_incidental(self, venv: Path) -> bool:
        """Return whether an active environment is probably not meant for the project.

        That is so for a conda environment, and for the one that Podling is installed in if it lacks
        the project's requirements.
        """
        if self._is_podlings(venv):
            with contextlib.suppress(ValueError):
                return not self._python.is_satisfied_by(venv)
        return not (venv / "pyvenv.cfg").exists()

    def _why_incompatible(self, venv: Path) -> str:
        """Return why a virtual environment cannot run on the cluster, or "" if it can."""
        if why := foreign_environments.of_venv(venv, self._platform):
            return why
        names = [each.parent.name for each in venv.glob("lib/*/site-packages")]
        # On this machine, a node can also use the interpreter that the environment links to.
        is_found = self._is_here and (venv / "bin/python").exists()
        if len(names) != 1 or names[0] in self._platform.pythons or is_found:
            return ""
        return f"it needs {names[0]}, and the cluster has {', '.join(self._platform.pythons)}"

    def _leave_out(self, environment: Path | None, why: str) -> None:
        if why:
            self._say(f"note: left out {environment}, which does not fit the cluster: {why}")

    def _installed_venv(self) -> str:
        project, platform = self._python, self._platform
        python = project.python(platform, self._own[0].base)
        key = project.inputs.key(project.file, python, platform.name, platform.libc)
        install = partial(with_uv.install, project, python, platform)
        what = f"{project.file} with uv, for {python}"
        return str(self._entry(key, what, install) / with_uv.VENV)

    def _installed_modules(self) -> dict[str, str]:
        project, platform = self._node, self._platform
        if not platform.node:
            raise ValueError(
                "the cluster has no Node.js; install it on each machine, or build an image with "
                "--build"
            )
        runs_scripts = with_npm.runs_scripts(platform)
        settings: Sequence[object] = platform.name, platform.libc, platform.node_abi, runs_scripts
        key = project.inputs.key(project.file, project.with_dev, *settings)
        what = f"{project.file} with npm, for Node.js {platform.node}"
        entry = self._entry(key, what, partial(project.install, platform))
        if project.scripted and not runs_scripts:
            names = (
                each.rpartition(f"{MODULES}/")[2] or "the project" for each in project.scripted
            )
            self._say(
                f"warning: the install scripts of {', '.join(names)} were not run, because this "
                "machine is unlike the cluster's; if they are needed, use --build"
            )
        return project.places(entry)

    def _entry(self, key: str, what: str, install: Callable[[Path, Path], None]) -> Path:
        def make(entry: Path, scratch: Path) -> None:
            self._say(f"installing {what} on {self._platform.name}")
            try:
                install(entry, scratch)
            except InstallerFailed as failure:
                for line in failure.lines:
                    self._say(f"  | {line.replace(str(scratch), '')}")
                raise

        return self._cache.entry(key, make)


def _error_message(environment: Path, why: str, files: str) -> str:
    return (
        f"{environment} does not fit the cluster: {why}. With {files}, and without --no-install, "
        "a deploy installs one that does. If the project needs none, remove or deactivate it"
    )
