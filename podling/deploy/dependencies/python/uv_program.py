"""Runs uv, and through it the tools that projects are locked with."""

import shutil
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from podling.deploy.dependencies import installers
from podling.deploy.dependencies.installers import InstallerFailed
from podling.deploy.dependencies.python import install_failures
from podling.deploy.dependencies.python.indexes import Indexes
from podling.deploy.dependencies.python.pip_settings import PipSettings

_OWN: Final = {"UV_PYTHON_DOWNLOADS": "never", "UV_NO_WRAP": "1"}


class Uv:
    """Runs commands in a project's scratch copy. Methods raise ValueError and OSError."""

    def __init__(self, copy: Path, venv: Path, pip: PipSettings) -> None:
        self.copy = copy
        self.venv = venv
        """The environment that is being filled."""
        self.pip = pip

    def run(self, *arguments: str | Path, variables: Mapping[str, str] | None = None) -> str:
        """Return uv's output."""
        everything = self.pip.connection | _OWN | dict(variables or {})
        return installers.run([_program(), *arguments], self.copy, everything)

    def make_venv(self, interpreter: str) -> None:
        self.run("venv", "--quiet", "--clear", "--no-project", "--python", interpreter, self.venv)

    def install(self, arguments: Sequence[str], indexes: Indexes) -> None:
        # With hard links, editing a file in another environment would change this one too.
        command = ["pip", "install", "--python", str(self.venv), "--link-mode", "copy", *arguments]
        try:
            try:
                self.run(*command, variables=indexes.variables)
            except InstallerFailed as failure:
                if not install_failures.is_on_another_index(failure.lines):
                    raise
                # pip would look further too. The first index still wins where it can serve.
                self.run(
                    *command, "--index-strategy=unsafe-first-match", variables=indexes.variables
                )
        except InstallerFailed as failure:
            remedy = install_failures.remedy(failure.lines)
            raise InstallerFailed("uv", failure.lines, remedy) from None

    def fetch(self, name: str, *packages: str) -> Tool:
        """Return the program `name`, which the first of the packages has."""
        options = ["--quiet", "--python", sys.executable, *self.pip.places, "--from", packages[0]]
        options += [f"--with={each}" for each in packages[1:]]
        ask = "python", "-I", "-c", "import sys; print(sys.prefix)"
        # pip's index may be a mirror, or have only the user's own packages.
        variables = Indexes(extra=tuple(self.pip.indexes.in_order)).variables
        try:
            answer = self.run("tool", "run", *options, *ask, variables=variables)
        except InstallerFailed as failure:
            remedy = (
                f"The project needs {name}, which could not be fetched. Make the package index "
                "reachable, or deploy with a .venv that fits the cluster"
            )
            raise InstallerFailed("uv", failure.lines, remedy) from None
        return Tool(Path(answer.splitlines()[-1], "bin", name), self.copy, self.venv)


class Tool:
    """A project's own package manager. Methods raise ValueError and OSError."""

    def __init__(self, program: Path, copy: Path, venv: Path) -> None:
        self._program = program
        self._copy = copy
        # In an active environment, these tools neither make their own nor look for a Python.
        self._variables = {
            "VIRTUAL_ENV": str(venv),
            "CONDA_DEFAULT_ENV": "",
            "PIPENV_PIPFILE": str(copy / "Pipfile"),
            "PIPENV_IGNORE_VIRTUALENVS": "0",
            "PIPENV_VERBOSITY": "-1",
            "PDM_PYTHON": str(venv / "bin/python"),
            "PDM_CHECK_UPDATE": "false",
            "PYTHONWARNINGS": "ignore",
        }

    def run(self, *arguments: str, remedy: str) -> str:
        """Return the tool's output. `remedy` is a sentence for the case that it fails."""
        try:
            return installers.run([self._program, *arguments], self._copy, self._variables)
        except InstallerFailed as failure:
            raise InstallerFailed(self._program.name, failure.lines, remedy) from None

    def ask(self, code: str) -> str:
        """Run code with the tool's own Python, and return the last line that it prints."""
        command = [str(self._program.with_name("python")), "-I", "-c", code]
        return installers.run(command, self._copy, self._variables).splitlines()[-1]


def _program() -> str:
    import uv

    try:
        return uv.find_uv_bin()
    except FileNotFoundError:
        if found := shutil.which("uv"):
            return found
        raise ValueError("uv is missing; install Podling again") from None
