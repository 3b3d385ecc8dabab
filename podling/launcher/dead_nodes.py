"""Proves that a node of this machine runs no pod, and can start none without asking the API."""

import asyncio

from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import shim_of
from podling.launcher.forking import process_lock
from podling.node.runtime.cgroups.cgroup import Cgroup
from podling.node.runtime.shim import leftovers
from podling.node.runtime.shim.process_files import ProcessFiles, StateError


async def is_dead(layout: Layout, node: str) -> bool:
    """Whether the node process, the shim and everything below the shim have ended.

    Containers outlive the node process. A node process that outlives its shim starts them again
    when the shim returns, from a view that may be stale.
    """
    return await asyncio.get_running_loop().run_in_executor(None, _is_dead, layout, node)


def _is_dead(layout: Layout, node: str) -> bool:
    if any(process_lock.holder(layout.lock(name)) for name in (node, shim_of(node))):
        return False
    files = ProcessFiles(layout.shim_state(node))
    try:
        identity = files.load_identity()
        records = [record for record in files.load() if not record.finished_at]
        if Cgroup(files.load_cgroup()).processes():
            return False
    except StateError:
        return False
    return identity is None or not any(leftovers.find(identity, records))
