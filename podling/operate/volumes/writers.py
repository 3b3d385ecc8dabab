"""Finds the pods and processes that use volumes, from the files of this machine's nodes.

It asks no process, so it works while a node process is down, and with a shim of any release.
"""

import errno
import os
from collections.abc import Callable, Collection, Iterable
from functools import partial
from pathlib import Path

from podling.cluster.layout import Layout
from podling.node.runtime.cri.record_files import RecordFiles
from podling.node.runtime.shim import inspection, process_table
from podling.node.runtime.shim.process_files import MARKER, ProcessFiles, StateError
from podling.node.runtime.shim.process_table import Stat
from podling.node.runtime.shim.protocol import ProcessRecord

type Pod = tuple[str, str]
"""The name of a node, and the UID of a pod on it."""


def pods(layout: Layout, folders: Iterable[str]) -> dict[Pod, set[str]]:
    """Return which of these volumes each pod has, for the pods that have any."""
    wanted = {os.path.realpath(layout.volumes / folder): folder for folder in folders}
    names = {os.path.basename(path) for pair in wanted.items() for path in pair}
    found: dict[Pod, set[str]] = {}
    for link in layout.root.glob("data/*/kubelet/pods/*/volumes/*"):
        try:
            name = link.readlink().name
        except OSError as error:
            if error.errno in (errno.EINVAL, errno.ENOENT):
                continue
            raise
        # Other links are not followed, because they may lead to a file server that hangs.
        if name in names and (folder := wanted.get(os.path.realpath(link))):
            found.setdefault((link.parts[-6], link.parts[-3]), set()).add(folder)
    return found


def groups(folders: Iterable[str], used_together: Iterable[set[str]]) -> list[list[str]]:
    """Divide volumes into the smallest groups that part no pod's volumes."""
    group_of = {folder: frozenset({folder}) for folder in folders}
    for used in used_together:
        joined = frozenset().union(*(group_of[folder] for folder in used))
        group_of |= dict.fromkeys(joined, joined)
    return sorted(map(sorted, set(group_of.values())))


def finder(layout: Layout, users: Collection[Pod]) -> Callable[[], list[Stat]]:
    """Return what lists the processes of these pods, with execs and orphans. Raises OSError."""
    found = []
    for node in {node for node, _ in users}:
        uids = {uid for name, uid in users if name == node}
        try:
            ids = RecordFiles(layout.data(node) / "runtime").containers_of(uids)
            records = ProcessFiles(layout.shim_state(node)).load()
        except StateError as error:
            raise OSError(str(error)) from None
        found += [each for each in records if each.id in ids and not each.finished_at]
    return partial(_below, found)


def _below(records: list[ProcessRecord]) -> list[Stat]:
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
