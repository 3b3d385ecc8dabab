"""Guesses whether a project needs the virtual environment that happens to be active."""

import os
import re
from collections.abc import Iterable
from pathlib import Path

from podling.tools.deploy.model import Service

_SIGNS = "*.py", "*/*.py", "src/*/*.py", "pyproject.toml", "requirements*", "Pipfile", "setup.cfg"


def needs(directory: str, services: Iterable[Service], venv: str) -> bool:
    """Whether the directory has `venv` or Python's files, or its services name a program of it."""
    project = Path(directory)
    if (project / ".venv/bin").is_dir() or Path(venv).is_relative_to(project):
        return True
    words = {
        word
        for service in services
        if service.build == directory
        for part in (
            *service.entrypoint,
            *service.command,
            *(service.healthcheck.command if service.healthcheck else ()),
        )
        for word in re.findall(r"[-\w.]+", part)
    }
    if any(os.path.isfile(f"{venv}/bin/{word}") for word in words):
        return True
    return any(next(project.glob(sign), None) for sign in _SIGNS)
