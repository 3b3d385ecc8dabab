"""Runs uv or npm as a subprocess, and reports its output if it fails."""

import os
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

SHOWN_LINES: Final = 30


class InstallerFailed(ValueError):
    def __init__(self, program: str, lines: Sequence[str]) -> None:
        super().__init__(
            f"{program} cannot install its dependencies; its output above says why. If a package "
            "must be compiled for the cluster, use a Dockerfile and --build"
        )
        self.lines = lines


def run(command: Sequence[str | Path], folder: Path, variables: Mapping[str, str]) -> str:
    """Run an installer in `folder`, and return its output. If it fails, raise InstallerFailed with
    the last lines.
    """
    done = subprocess.run(
        command,
        cwd=folder,
        env={**os.environ, "NO_COLOR": "1", **variables},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        check=False,
    )
    if done.returncode:
        lines = done.stdout.decode(errors="replace").strip().splitlines()[-SHOWN_LINES:]
        raise InstallerFailed(Path(command[0]).name, lines)
    return done.stdout.decode(errors="replace")
