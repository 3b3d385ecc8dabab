"""Finds the processes of containers, and kills those that a dead shim left behind.

A container's first process dies with its shim (PR_SET_PDEATHSIG), but its children may not. They
are found in the node's cgroup. Without one, they are found by three signs, each safe against PID
reuse:

* the environment marker that every process below a shim is started with;
* the session of a first process that is still alive and has the recorded start time;
* the session of a first process that is gone, if it began after that process did and the
  machine has not forked often enough since to reuse a PID, in the same PID namespace.
"""

import os
import select
from collections.abc import Collection, Iterable, Iterator
from pathlib import Path

from podling.aiokit.system import portable
from podling.node.runtime.cgroups.cgroup import Cgroup
from podling.node.runtime.shim import process_table
from podling.node.runtime.shim.process_files import MARKER, ProcessFiles, ShimIdentity
from podling.node.runtime.shim.process_table import Stat
from podling.node.runtime.shim.protocol import ProcessRecord

ROUNDS = 20
"""The most rounds of killing. Processes may fork meanwhile, and a fork storm is then left."""

CGROUP_ROUNDS, CGROUP_PAUSE = 500, 0.02
"""The number of checks on a cgroup being emptied, and the seconds between; v1 cannot notify."""


END_TIMEOUT = 2.0
"""Seconds to wait for a killed process to be gone."""


def own_identity(marker: str) -> ShimIdentity:
    """Return the identity of the shim that this process is."""
    own = process_table.stat(os.getpid())
    return ShimIdentity(
        marker,
        process_table.boot_id(),
        process_table.forks_since_boot(),
        process_table.pid_namespace(),
        os.getpid(),
        own.start_ticks if own else 0,
    )


def kill_leftovers(state_dir: Path) -> int:
    """SIGKILL every process that the shim of `state_dir` left; return how many.

    Blocks until they have ended, so that their ports are free. A directory without state has no
    leftovers, and neither has one whose shim lives, such as the copy of a running cluster's. Raises
    StateError if the state is damaged, and then kills nothing.
    """
    files = ProcessFiles(state_dir)
    identity = files.load_identity()
    if identity is None:
        return 0
    records = [record for record in files.load() if not record.finished_at]
    if _shim_lives(identity):
        return 0
    killed = remove_cgroup(files)
    for _ in range(ROUNDS):
        hit = process_table.kill_all(find(identity, records))
        if not hit:
            break
        killed += len(hit)
        process_table.wait_ended(hit, END_TIMEOUT)
    return killed


def remove_cgroup(files: ProcessFiles) -> int:
    """Kill the processes in the node's cgroup, remove it, and return their number. Blocks."""
    cgroup = Cgroup(files.load_cgroup())
    count = len(cgroup.processes())
    for _ in range(CGROUP_ROUNDS):
        if not cgroup.kill() and cgroup.remove():
            break
        select.select([], [], [], CGROUP_PAUSE)
    return count


def find(identity: ShimIdentity, records: Iterable[ProcessRecord]) -> Iterator[Stat]:
    """Return the live processes that belong to `records` or carry the shim's marker."""
    boot_id = process_table.boot_id()
    if identity.boot_id != boot_id:
        return
    sessions = {record.pid: record for record in records if record.boot_id == boot_id}
    living = {
        entry.pid: entry
        for entry in process_table.all_processes()
        if entry.state != "Z" and entry.pid != os.getpid()
    }
    unused = _pids_not_reused(identity)
    # A container that was created again may have the name of its predecessor's namespace.
    began = init.start_ticks if (init := process_table.stat(1)) else 0
    for entry in living.values():
        record = sessions.get(entry.session)
        if record is not None and entry.start_ticks >= record.start_ticks:
            first = living.get(record.pid)
            alive = first is not None and first.start_ticks == record.start_ticks
            if alive or (first is None and unused and began <= record.start_ticks):
                yield entry
                continue
        if _is_marked(entry.pid, identity):
            yield entry


def container_pids(state_dir: Path, ids: Collection[str] = ()) -> list[int]:
    """Return the processes of these containers of a shim, or of all. Raises StateError.

    The marker alone would miss servers such as nginx, which write their title over it.
    """
    files = ProcessFiles(state_dir)
    identity = files.load_identity()
    if identity is None:
        return []
    first = {
        (record.pid, record.start_ticks)
        for record in files.load()
        if record.boot_id == process_table.boot_id() and (record.id in ids or not ids)
    }
    found: list[int] = []
    for entry in process_table.all_processes():
        shim, _, container = process_table.environment_value(entry.pid, MARKER).partition("/")
        is_marked = shim == identity.marker and (container in ids or not ids)
        if is_marked or (entry.pid, entry.start_ticks) in first:
            found += [entry.pid, *process_table.descendants(entry.pid)]
    return list(dict.fromkeys(found))


def _shim_lives(identity: ShimIdentity) -> bool:
    """Return whether another process is that shim. One that is ending has no command line."""
    if identity.boot_id != process_table.boot_id() or identity.pid == os.getpid():
        return False
    return bool(_living(identity) and portable.command_line(identity.pid))


def _living(recorded: ShimIdentity | ProcessRecord) -> Stat | None:
    found = process_table.stat(recorded.pid)
    return found if found and found.start_ticks == recorded.start_ticks else None


def _is_marked(pid: int, identity: ShimIdentity) -> bool:
    marker = process_table.environment_value(pid, MARKER)
    return marker.startswith(identity.marker + "/")


def _pids_not_reused(identity: ShimIdentity) -> bool:
    forks = process_table.forks_since_boot()
    if identity.forks < 0 or forks < 0:
        return False
    if identity.pid_namespace not in ("", process_table.pid_namespace()):
        return False
    return forks - identity.forks < process_table.ids_before_reuse()
