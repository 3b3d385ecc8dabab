"""The command line's view of hollow nodes, which run in `podling.programs.node.hollow_nodes`."""

from dataclasses import dataclass
from typing import Any

from podling.cluster.clients.api_client import ApiProbe, ProbeError, ProbeSession
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import HOLLOW_LABEL, HOLLOW_NODES, Cluster
from podling.kube.kinds import NODE
from podling.kube.objects import conditions, meta
from podling.launcher.forking import process_lock

REAL = f"{NODE.path()}?labelSelector=!{HOLLOW_LABEL}"
"""The API path that lists the nodes that are not hollow."""
HOLLOW = f"{NODE.path()}?labelSelector={HOLLOW_LABEL}"
LIST_SECONDS = 5.0
DELETE_SECONDS = 30.0


@dataclass(frozen=True, slots=True)
class HollowNodesState:
    """The state of a cluster's hollow nodes, for `podling status`."""

    count: int
    ready: int
    """The number of hollow nodes that the API reports as Ready, or 0 if no API server responds."""
    pid: int | None


def observe(layout: Layout, cluster: Cluster) -> HollowNodesState | None:
    """Return the state of the hollow nodes, or None if the cluster has none."""
    if not cluster.hollow_nodes:
        return None
    try:
        with ApiProbe.of(layout).session(LIST_SECONDS) as session:
            nodes = _list(session, cluster)
    except ProbeError:
        nodes = []
    ready = sum(conditions.status_of(node, "Ready") == conditions.TRUE for node in nodes)
    return HollowNodesState(cluster.hollow_nodes, ready, _pid(layout, cluster))


def are_ready(layout: Layout, cluster: Cluster) -> bool:
    """Return whether the hollow nodes' process is running and has seen all of them Ready."""
    try:
        return layout.ready(HOLLOW_NODES).read_text() == str(_pid(layout, cluster))
    except FileNotFoundError:
        return False


def delete_surplus(layout: Layout, cluster: Cluster) -> None:
    """Delete the Nodes left over from a larger number of hollow nodes. Raises LauncherError."""
    try:
        with ApiProbe.of(layout).session(DELETE_SECONDS) as session:
            registered = {meta.name(node) for node in _list(session, cluster)}
            for name in sorted(registered - set(cluster.hollow_node_names)):
                session.request(
                    "DELETE", cluster.api_address, cluster.api_port, NODE.path("", name)
                )
    except ProbeError as error:
        raise LauncherError(f"cannot delete surplus hollow nodes, try again: {error}") from None


def _list(session: ProbeSession, cluster: Cluster) -> Any:
    return session.get_json(cluster.api_address, cluster.api_port, HOLLOW)["items"]


def _pid(layout: Layout, cluster: Cluster) -> int | None:
    holder = process_lock.holder(layout.lock(cluster.hollow_process))
    return None if holder is None else holder.pid
