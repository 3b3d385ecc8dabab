"""Runs an installer as a subprocess, and reports its output, without secrets, if it fails."""

import os
import re
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

SHOWN_LINES: Final = 30
_USER: Final = re.compile(r"(?<=://)(?!git@)[^/\s]+@")
_SECRET_NAME: Final = re.compile(r"PASSWORD|TOKEN|SECRET|_AUTH$", re.IGNORECASE)
_SECRET_MIN: Final = 6
"""Shorter values, such as `true`, are likely to be ordinary words of the output too."""
_COMPILING: Final = "If a package must be compiled for the cluster, use a Dockerfile and --build"


class InstallerFailed(ValueError):
    def __init__(self, program: str, lines: Sequence[str], remedy: str = _COMPILING) -> None:
        super().__init__(
            f"{program} cannot install its dependencies; its output above says why. {remedy}"
        )
        self.lines = lines


def without_credentials(text: str) -> str:
    """Return a text without the user names and passwords in its URLs."""
    return _USER.sub("", text)


def run(command: Sequence[str | Path], folder: Path, variables: Mapping[str, str]) -> str:
    """Run an installer in `folder`, and return its output. If it fails, raise InstallerFailed with
    its last lines of output.
    """
    environment = {**os.environ, "NO_COLOR": "1", **variables}
    done = subprocess.run(
        command,
        cwd=folder,
        env=environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        check=False,
    )
    output = done.stdout.decode(errors="replace")
    if done.returncode:
        lines = _masked(output, environment).strip().splitlines()[-SHOWN_LINES:]
        raise InstallerFailed(Path(command[0]).name, lines)
    return output


def _masked(output: str, environment: Mapping[str, str]) -> str:
    for name, value in environment.items():
        if _SECRET_NAME.search(name) and len(value) >= _SECRET_MIN:
            output = output.replace(value, "****")
    return _USER.sub("****@", output)
