"""Cleans up the processes and mounts that the pods of a killed shim left behind."""

from collections.abc import Callable

from podling.cluster.errors import ClusterError
from podling.cluster.layout import Layout
from podling.launcher import purging
from podling.launcher.forking import fork_client
from podling.node import lease_files
from podling.node.kubelet.volumes import node_mounts
from podling.node.runtime.shim import leftovers
from podling.node.runtime.shim.process_files import StateError


def end_processes(layout: Layout, say: Callable[[str], None]) -> None:
    """Kill what is left of the pods. The shims must have stopped."""
    for kubelet in layout.kubelet_directories():
        node_mounts.abort_hung(kubelet)  # Processes that wait there could not be killed.
    for state in (layout.root / "data").glob("*/shim"):
        try:
            leftovers.kill_leftovers(state)
        except StateError as error:
            say(f"cannot look for what the pods of {state} left: {error}")


def release(layout: Layout) -> None:
    """Remove the mounts and sockets of a cluster that has stopped. Raises ClusterError."""
    for _, lease in lease_files.opened(layout.volumes):
        lease.kill_fence()
    for view in layout.root.glob("run/*.view"):  # It would be old at the next start.
        view.unlink()
    (layout.root / layout.socket(fork_client.NAME)).unlink(missing_ok=True)
    for kubelet in layout.kubelet_directories():
        if not purging.release_node(layout, kubelet):
            raise ClusterError(f"a volume below {kubelet} is still mounted: unmount it first")
