"""Finds the processes of containers from outside their shim."""

from pathlib import Path

from podling.node.runtime.shim import inspection, process_table
from podling.node.runtime.shim.process_files import MARKER
from podling.node.runtime.shim.process_table import Stat
from podling.node.runtime.shim.protocol import ProcessRecord


def below(records: list[ProcessRecord]) -> list[Stat]:
    """Return the processes of these containers, with execs and orphans, parents first."""
    living = {
        each.pid: (each, now)
        for each in records
        if (now := process_table.stat(each.pid))
        and (now.start_ticks, process_table.boot_id()) == (each.start_ticks, each.boot_id)
    }
    ids = {each.id for each, _ in living.values()}
    views = {_mounts(pid) for pid, (each, _) in living.items() if each.has_namespace} - {""}
    found: dict[int, Stat] = {}
    for shim in {now.parent for _, now in living.values()}:
        for now in filter(None, map(process_table.stat, process_table.descendants(shim))):
            if (
                now.parent in found
                or now.pid in living
                or now.session in living
                or _mounts(now.pid) in views
                or process_table.environment_value(now.pid, MARKER).partition("/")[2] in ids
            ):
                found[now.pid] = now
    return list(found.values())


def _mounts(pid: int) -> str:
    try:
        return str(inspection.read_proc(pid, "ns/mnt", lambda path: Path(path).readlink()))
    except OSError:
        return ""
