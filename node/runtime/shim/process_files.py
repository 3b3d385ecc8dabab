"""The shim's state on disk: one small JSON file per process, and one for the shim itself.

    STATE_DIR/lock                held (flock) by the running shim
    STATE_DIR/shim.json           {"version": 1, "marker": "…", "boot_id": "…", "forks": 123, …}
    STATE_DIR/cgroup.json         {"version": 1, "directories": {…}}, the node's cgroup
    STATE_DIR/processes/ID.json   {"version": 1, "process": {…}}

Files have mode 0600, and directories 0700. Files are replaced atomically, so each is whole or
absent whenever the shim is killed. There is no fsync, because no process survives a power loss. A
file may then be empty or lack blocks, which counts as absent.
"""

import json
import logging
import os
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from podling.node.listen_records import ListenRecords
from podling.node.runtime.shim.protocol import ProcessRecord, ProtocolError, record_from_json
from podling.node.shim_rules import ShimRules

log = logging.getLogger(__name__)

VERSION = 1
BLOCK = 512
"""The smallest unit in which a disk loses data."""

MARKER = "PODLING_CONTAINER"
"""The environment variable of every process below a shim, set to `<shim's marker>/<process id>`. It
identifies processes that left their parent and their session.
"""


class StateError(Exception):
    """A state file is damaged or of another version; the text says what to do."""


@dataclass(frozen=True, slots=True)
class ShimIdentity:
    """Identifies the shim that started the processes in a state directory, and when it did."""

    marker: str
    """The shim's unique ID, which is the first half of MARKER's value."""
    boot_id: str
    forks: int
    """The machine's fork count when the shim started, or -1 if unknown. No PID has been reused
    while it has grown by less than `process_table.ids_before_reuse()`.
    """
    pid_namespace: str = ""
    """The namespace of the recorded PIDs. Earlier releases record neither it nor what follows."""
    pid: int = 0
    start_ticks: int = 0


class ProcessFiles:
    """Reads and writes the state files of one shim."""

    def __init__(self, state_dir: Path) -> None:
        self._state_dir = state_dir
        self._processes = state_dir / "processes"
        self.listeners = ListenRecords(state_dir)
        self.rules = ShimRules(state_dir)

    def prepare(self) -> None:
        self._processes.mkdir(mode=0o700, parents=True, exist_ok=True)

    def load(self) -> list[ProcessRecord]:
        """Read all process records. Raises StateError."""
        if not self._processes.exists():
            return []
        return [
            self._load(path) for path in sorted(self._processes.glob("*.json")) if is_written(path)
        ]

    def remove_unfinished(self) -> None:
        """Remove what a kill or a power loss has left of records. The caller must hold the lock."""
        for path in self._processes.glob("*.json.new"):
            path.unlink()
        for path in self._processes.glob("*.json"):
            if not is_written(path):
                path.unlink()

    def save(self, record: ProcessRecord) -> None:
        """Write a process record. Errors are only logged, so containers can end on a full disk."""
        try:
            write_json(self._path(record.id), {"process": record.to_json()})
        except OSError as error:
            log.error(
                "cannot save process %s; a restart will lose its record: %s", record.id, error
            )

    def delete(self, process_id: str) -> None:
        self._path(process_id).unlink(missing_ok=True)

    def load_identity(self) -> ShimIdentity | None:
        """Read the identity of the last shim, or None if none ever ran here. Raises StateError."""
        path = self._state_dir / "shim.json"
        if not is_written(path):
            return None
        values = read_json(path)
        try:
            return ShimIdentity(
                str(values["marker"]),
                str(values["boot_id"]),
                int(values["forks"]),
                str(values.get("pid_namespace", "")),
                int(values.get("pid", 0)),
                int(values.get("start_ticks", 0)),
            )
        except (KeyError, TypeError, ValueError) as error:
            raise damaged(path, f"field {error} is missing or wrong") from None

    def save_identity(self, identity: ShimIdentity) -> None:
        write_json(self._state_dir / "shim.json", asdict(identity))

    def load_cgroup(self) -> dict[str, str]:
        """The directories of the node's cgroup; empty if it had none. Raises StateError."""
        path = self._state_dir / "cgroup.json"
        return dict(read_json(path).get("directories", {})) if is_written(path) else {}

    def save_cgroup(self, directories: dict[str, str]) -> None:
        write_json(self._state_dir / "cgroup.json", {"directories": directories})

    def _load(self, path: Path) -> ProcessRecord:
        values = read_json(path)
        try:
            return record_from_json(values.get("process"))
        except ProtocolError as error:
            raise damaged(path, str(error)) from None

    def _path(self, process_id: str) -> Path:
        return self._processes / f"{process_id}.json"


def migrate_launcher_state(state_dir: Path) -> None:
    """Take over `launcher/launcher.json` and its neighbors, as the first release named them.

    The content has the same format. If this is interrupted, the next call completes it.
    """
    old = state_dir.with_name("launcher")
    if old.is_dir() and not state_dir.exists():
        if (old / "launcher.json").exists():
            (old / "launcher.json").rename(old / "shim.json")
        old.rename(state_dir)


def write_json(path: Path, values: dict[str, Any]) -> None:
    """Replace `path` in one step with `values` and this module's version; mode 0600."""
    temporary = f"{path}.new"
    fd = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
    try:
        with os.fdopen(fd, "wb") as file:
            file.write(json.dumps({"version": VERSION, **values}).encode())
    except OSError:
        os.unlink(temporary)
        raise
    os.replace(temporary, path)


def is_written(path: Path) -> bool:
    """Whether a file written by `write_json` has all its content.

    A power loss can leave only its name, some of its blocks, or zeros in their place.
    """
    content = path.read_bytes() if path.exists() else b""
    is_cut_off = len(content) % BLOCK == 0 and not content.endswith(b"}")
    return not is_cut_off and b"\0" not in content


def read_json(path: Path) -> dict[str, Any]:
    """Read a file that `write_json` wrote. Raises StateError if it is anything else."""
    try:
        values = json.loads(path.read_bytes())
    except ValueError as error:
        raise damaged(path, str(error)) from None
    if not isinstance(values, dict):
        raise damaged(path, "it holds no JSON object")
    if values.get("version") != VERSION:
        raise StateError(
            f"{path} has version {values.get('version')!r} and this program reads {VERSION}: "
            "use the program that wrote it, or remove its directory to start without its pods"
        )
    return values


def damaged(path: Path, why: str) -> StateError:
    return StateError(
        f"{path} is damaged ({why}): remove this file, and its process will be started again"
    )
