"""Tells from a failed container's last words whether it needed a path that it was not given."""

import contextlib
import os
import re
from collections.abc import Sequence
from typing import Final

from podling.node import container_notes
from podling.node.runtime.cri.pod_table import PodTable
from podling.node.runtime.cri.records import ContainerRecord
from podling.node.runtime.cri.shim_client import ShimClient
from podling.node.runtime.shim.isolation.mount_plan import KERNEL, PRIVATE, is_among
from podling.node.runtime.shim.protocol import GRANTS, Grants

_BYTES: Final = 4096
_MISSING: Final = re.compile(
    r"no such file|not found|ENOENT|can(no|')t (open|find)|not exist", re.IGNORECASE
)
_DENIED: Final = re.compile(r"permission denied|EACCES", re.IGNORECASE)
_PATH: Final = re.compile(r"""(?<=['"‘])/[^'"’]+|(?<![^\s=(])/[^\s'":,)]+""")
_OPEN: Final = ("/dev/shm", "/proc", "/sys", "/var/tmp")


class ClosedPaths:
    """Adds a note with the remedy, of which the kubelet makes a Warning."""

    def __init__(self, table: PodTable, shim: ShimClient, homes: Sequence[str]) -> None:
        self._table = table
        self._shim = shim
        self._homes = homes

    def note(self, record: ContainerRecord) -> None:
        """Look at a container that has just ended."""
        process, tried = self._table.process(record.id), self._shim.capabilities
        sandbox = self._table.find_sandbox(record.sandbox_id)
        if not (record.grants and sandbox and process and process.exit_code and GRANTS in tried):
            return
        if not sandbox.isolated and tried.get("landlock", "0") == "0":
            return
        text = process.message or _end_of(record.log_path)
        if sandbox.isolated:
            mounted = [each.container_path for each in record.config.mounts]
            message = of_covered(text, [*record.grants.shown, *mounted], self._homes)
            message = message or of_hidden(text, record.grants, mounted, _MISSING)
        else:
            own = self._table.files.folder(sandbox.id), self._table.files.changes(record)
            given = [*map(str, own), *record.grants.read_only, *record.grants.writable]
            message = of_confined(text, record.grants, [*map(str, own)])
            message = message or of_hidden(text, record.grants, given, _DENIED)
        if message:
            record.config.annotations[container_notes.PATH_NOT_GIVEN] = message


def of_covered(text: str, given: Sequence[str], homes: Sequence[str]) -> str:
    """Return the message for a container with a mount namespace, or "" if none applies."""
    for path in _paths(text, _MISSING):
        is_covered = is_among(path, homes) and not is_among(path, given)
        if is_covered and os.path.lexists(path):
            return (
                f"The container does not see {path}, since homes are hidden from pods. "
                "Mount it as a hostPath volume, or name it in the command or an --env of "
                "`podling image map`."
            )
    return ""


def of_hidden(text: str, grants: Grants, volumes: Sequence[str], error: re.Pattern[str]) -> str:
    """Return the message about a path that is hidden outside the homes, or "" if none applies."""
    for path in _paths(text, error):
        if is_among(path, (*volumes, *KERNEL, *PRIVATE)):
            continue
        if is_among(path, grants.hidden):
            why = "backups and other secrets are hidden from pods"
        elif grants.only_shown and not is_among(path, grants.shown) and os.path.lexists(path):
            why = "packed code and stand-ins see only the system's directories"
        else:
            continue
        return (
            f"The container does not see {path}, since {why}. Copy it into the project, or mount "
            "it as a hostPath volume."
        )
    return ""


def of_confined(text: str, grants: Grants, own: Sequence[str]) -> str:
    """Return the message for a container that Landlock confines, or "" if none applies."""
    for path in _paths(text, _DENIED):
        is_given = is_among(path, (*_OPEN, *grants.writable, *grants.read_only, *own))
        if is_given or not _user_may_use(path):
            continue
        return (
            f"The container was refused {path}, since homes are closed to pods, and the machine's "
            "other files are read-only. Mount the directory as a hostPath volume at its own path; "
            "with `podling image map`, name the path in an --env to read it, or add --writable to "
            "write in the project."
        )
    return ""


def _user_may_use(path: str) -> bool:
    """Return whether the file's mode would have allowed it, so that a volume can help."""
    while not os.path.lexists(path):
        path = os.path.dirname(path)
    return os.access(path, os.W_OK)


def _paths(text: str, error: re.Pattern[str]) -> list[str]:
    lines = filter(error.search, reversed(text.splitlines()))
    return [os.path.normpath(path) for line in lines for path in _PATH.findall(line)]


def _end_of(log: str) -> str:
    with contextlib.suppress(OSError), open(log, "rb") as file:
        file.seek(max(0, os.fstat(file.fileno()).st_size - _BYTES))
        return file.read(_BYTES).decode(errors="replace").replace("\0", "")
    return ""
