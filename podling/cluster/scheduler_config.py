"""Checks the file of `podling up --scheduler-config` before anything is started."""

import importlib
from collections.abc import Callable
from pathlib import Path

from podling.cluster.errors import LauncherError
from podling.kube.encoding import config_files

LOADING = "podling.controlplane.scheduler.configuration.loading"
"""Imported only when there is a file: it takes longer than all else that `up` imports."""


def read(path: Path, say: Callable[[str], None]) -> str:
    """The text of a valid KubeSchedulerConfiguration; `say` gets warnings. Raises LauncherError."""
    try:
        text = config_files.decode(path.read_bytes())
        config = importlib.import_module(LOADING).load(text)
    except OSError as error:
        raise LauncherError(f"cannot read {path}: {error.strerror}") from None
    except ValueError as error:
        raise LauncherError(f"{path}: {error}") from None
    for warning in config.warnings:
        say(f"{path}: {warning}")
    return text
