"""Checks the file of `podling up --scheduler-config` before anything is started."""

import importlib
from collections.abc import Callable
from pathlib import Path

from podling.cluster.errors import LauncherError
from podling.kube.encoding import config_files

LOADING = "podling.controlplane.scheduler.configuration.loading"
"""This module is imported only when there is a file, as it is slower to import than all of `up`."""


def read(path: Path, say: Callable[[str], None]) -> str:
    """Return the text of a valid KubeSchedulerConfiguration, and pass its warnings to `say`.

    Raises LauncherError.
    """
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
