"""Keeps the environment variables with which a scheduled restic reaches its storage.

The schedule runs in a process that may have inherited nothing from the user's shell. The file has
passwords, so it lies among the cluster's keys, which pods cannot see, and no backup includes it.
"""

import json
import os
import re
from collections.abc import Mapping
from typing import Final

from podling.cluster.layout import Layout
from podling.cluster.private_files import write_private
from podling.operate.backups.backup_files import BackupError

VERSION: Final = 1
_KEPT: Final = re.compile(
    r"(RESTIC(?!_PASSWORD|_REPOSITORY)|AWS|MINIO|B2|AZURE|GOOGLE|OS|ST|RCLONE)_.*"
    r"|HOME|XDG_CONFIG_HOME|PATH"
)
"""The variables of restic and its kinds of storage, and those that lead to their files."""
_OF_A_FILE: Final = re.compile(r".*(_FILE|_DIR|_PATH|_CONFIG|CERT|_CREDENTIALS)")


def among(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the variables to keep. Paths become absolute, since the schedule runs elsewhere."""
    return {
        name: os.path.abspath(value)
        if _OF_A_FILE.fullmatch(name) and os.path.exists(value)
        else value
        for name, value in environment.items()
        if _KEPT.fullmatch(name)
    }


def save(layout: Layout, variables: Mapping[str, str]) -> None:
    """Without variables, this removes the file."""
    if variables:
        text = json.dumps({"version": VERSION, "variables": dict(variables)})
        write_private(layout.restic_variables, text, durable=True)
    else:
        layout.restic_variables.unlink(missing_ok=True)


def load(layout: Layout) -> dict[str, str]:
    """Raises BackupError and OSError."""
    try:
        stored = json.loads(layout.restic_variables.read_bytes())
    except FileNotFoundError:
        return {}
    except ValueError:
        stored = None
    match stored:
        case {"version": version, "variables": dict(variables)} if version == VERSION:
            return variables
    raise BackupError(
        f"{layout.restic_variables} is damaged, or from a newer Podling; set the schedule again"
    )
