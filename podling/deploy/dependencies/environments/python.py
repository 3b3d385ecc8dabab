"""Chooses the `.venv` to pack with a directory, and installs a missing one."""

import contextlib
import shutil
import sys
from functools import cached_property
from pathlib import Path

from podling.deploy.dependencies.environments.directory import Directory, misfit
from podling.deploy.dependencies.environments.python_build import BuildEnvironment
from podling.deploy.dependencies.python import launchers, use, with_uv
from podling.deploy.dependencies.usage import PYTHON
from podling.deploy.packing import foreign_environments
from podling.launcher.mapping import mapping_checks


class PythonEnvironment:
    """Finds or installs the Python dependencies of one directory.

    Methods raise ValueError and OSError.
    """

    def __init__(self, directory: Directory) -> None:
        self._directory = directory

    def to_pack(self) -> str:
        """Return the virtual environment to pack, or ""."""
        return self._venv

    def prepare_build(self, copy: Path) -> list[Path]:
        """Return the directories to put first on the PATH of a build on this machine.

        Their programs have the project's dependencies, and import its own packages from `copy`.
        """
        if not self._venv:
            return []
        return [BuildEnvironment(self._directory, Path(self._venv)).beside(copy)]

    @cached_property
    def _venv(self) -> str:
        found = mapping_checks.default_venv(self._directory.path)
        venv = found.resolve() if found else None
        if venv and not use.needs(str(self._directory.path), self._directory.services, str(venv)):
            self._directory.say(
                f"note: left out the active environment {venv}, because the project "
                "shows no sign of Python, such as a requirements.txt"
            )
            venv = None
        if venv and self._is_podlings(venv) and self._has_enough_without(venv):
            venv = None
        why = self._why_incompatible(venv) if venv else ""
        if venv and not (why or self._directory.install or self._is_second_best(venv)):
            return str(venv)
        if self._directory.is_wanted(PYTHON, lambda: self._directory.python.file):
            self._directory.leave_out(venv, why)
            return self._installed_venv()
        # Podling's own environment is often active by chance, so it is no reason to fail.
        if venv and why and not self._is_podlings(venv) and self._directory.may_run(PYTHON):
            raise ValueError(misfit(venv, why, "a lock file or a requirements.txt"))
        self._directory.leave_out(venv, why)
        return str(venv) if venv and not why else ""

    def _is_podlings(self, venv: Path) -> bool:
        return venv == Path(sys.prefix).resolve() and not venv.is_relative_to(self._directory.path)

    def _has_enough_without(self, venv: Path) -> bool:
        with contextlib.suppress(ValueError):
            return not self._directory.python.file and use.has_enough_without(
                self._directory.path, self._directory.usage.words, venv
            )
        return False

    def _is_second_best(self, venv: Path) -> bool:
        """Return whether an installed environment would serve better, for instance because only
        that has a launcher for `poetry run`.
        """
        # `uv run` is common in projects that work, on nodes that have uv.
        named = (launchers.TOOLS - {"uv"}) & self._directory.usage.words
        lacking = (each for each in named if not (venv / "bin" / each).exists())
        is_here = self._directory.is_here
        return any(not (is_here and shutil.which(it)) for it in lacking) or self._is_incidental(
            venv
        )

    def _is_incidental(self, venv: Path) -> bool:
        """Return whether an active environment is probably not meant for the project.

        That is so for a conda environment, and for the one that Podling is installed in if it lacks
        the project's requirements.
        """
        if self._is_podlings(venv):
            with contextlib.suppress(ValueError):
                return not self._directory.python.is_satisfied_by(venv)
        return not (venv / "pyvenv.cfg").exists()

    def _why_incompatible(self, venv: Path) -> str:
        """Return why a virtual environment cannot run on the cluster, or "" if it can."""
        if why := foreign_environments.of_venv(venv, self._directory.platform):
            return why
        names = [each.parent.name for each in venv.glob("lib/*/site-packages")]
        # On this machine, a node can also use the interpreter that the environment links to.
        is_found = self._directory.is_here and (venv / "bin/python").exists()
        if len(names) != 1 or names[0] in self._directory.platform.pythons or is_found:
            return ""
        offered = ", ".join(self._directory.platform.pythons)
        return f"it needs {names[0]}, and the cluster has {offered}"

    def _installed_venv(self) -> str:
        directory, project = self._directory, self._directory.python
        pythons = project.pythons(directory.platform, directory.own[0].base)
        for each in project.unused_locks:
            directory.say(f"note: {each} is not used, because {project.file} comes first")
        installation = with_uv.Installation(
            project, directory.platform, pythons, directory.usage.words, directory.say
        )
        what = f"{project.file} with {project.source.tool or 'uv'}, for {pythons[0]}"
        venv = directory.entry(installation.key, what, installation.make) / with_uv.VENV
        if (used := next(venv.glob("lib/*")).name) != pythons[0]:
            directory.say(
                f"note: using {used}, as {project.file} does not install for {pythons[0]}"
            )
        return str(venv)
