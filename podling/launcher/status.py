"""What a cluster on this machine looks like right now, for `podling status` and chaos.

Each replica is asked at its own address, all at once, because one that hangs never answers.
"""

import dataclasses
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

from podling.cluster import addresses, cluster_file
from podling.cluster.api_client import ApiProbe, ProbeError
from podling.cluster.cluster_file import Cluster, NodeEntry, ReplicaEntry, shim_of, store_of
from podling.cluster.layout import Layout
from podling.compat import old_names
from podling.kube.objects import conditions, meta
from podling.launcher import hollow_nodes
from podling.launcher.cluster_processes import ClusterProcesses
from podling.launcher.hollow_nodes import HollowNodesState

ASK_SECONDS = 3.0
"""Longer than a replica takes to find that it has no quorum."""
STATE_PATH = "/debug/state"
"""Served by every API server to administrators."""


@dataclass(frozen=True, slots=True)
class ReplicaState:
    name: str
    role: str
    """leader, follower, candidate, pre-candidate; or `down`, or `silent` (it runs, mute)."""
    term: int | None
    commit_index: int | None
    applied_index: int | None
    pid: int | None
    """Of the API server's process, which schedules and controls as well."""
    store_pid: int | None = None
    serves: bool = False
    """Whether it passes `/readyz`, which takes a quorum."""
    error: str = ""
    """Why it runs and does not serve."""


@dataclass(frozen=True, slots=True)
class NodeState:
    name: str
    ready: str
    """True, False or Unknown, as the cluster sees it."""
    address: str
    pid: int | None
    shim_pid: int | None


@dataclass(frozen=True, slots=True)
class ClusterStatus:
    directory: str
    api_url: str
    replicas: tuple[ReplicaState, ...]
    nodes: tuple[NodeState, ...]
    hollow_nodes: HollowNodesState | None = None
    grpc_target: str = ""
    """Where gRPC clients on this machine reach a replica that runs."""

    def to_json(self) -> dict[str, Any]:
        content = dataclasses.asdict(self)
        for node in content["nodes"]:
            node["launcher_pid"] = node["shim_pid"]  # Its name in the first release.
        return content

    @property
    def leader(self) -> str | None:
        """The leader; of two that believe to be it, the one of the higher term."""
        leaders = [r for r in self.replicas if r.role == "leader"]
        return max(leaders, key=lambda r: r.term or 0).name if leaders else None


def observe(layout: Layout) -> ClusterStatus:
    """Ask every replica, and one of them for the nodes; raises ClusterFileError."""
    cluster = cluster_file.load(layout.cluster_file)
    probe, processes = ApiProbe.of(layout), ClusterProcesses(layout)
    with ThreadPoolExecutor(len(cluster.replicas) + 1) as pool:
        asked = [pool.submit(_replica, processes, probe, replica) for replica in cluster.replicas]
        ready = readiness(cluster, probe, ASK_SECONDS)
        replicas = tuple(future.result() for future in asked)
    nodes = tuple(_node(processes, node, ready) for node in cluster.nodes)
    hollow = hollow_nodes.observe(layout, cluster)
    grpc_target = addresses.grpc_target(cluster)
    return ClusterStatus(str(layout.root), cluster.api_url, replicas, nodes, hollow, grpc_target)


def _replica(processes: ClusterProcesses, probe: ApiProbe, replica: ReplicaEntry) -> ReplicaState:
    pids = (processes.pid(replica.name), processes.pid(store_of(replica.name)))
    if pids[0] is None:
        return ReplicaState(replica.name, "down", None, None, None, *pids)
    state = ReplicaState(replica.name, "silent", None, None, None, *pids)
    if processes.is_paused(replica.name):
        return dataclasses.replace(state, error="it is paused")
    try:
        with probe.session(ASK_SECONDS) as session:
            raft = session.get_json(replica.address, replica.api_port, STATE_PATH).get("replica")
            if raft is None:
                state = dataclasses.replace(state, role="on etcd")
            else:
                numbers = (raft["term"], raft["commit_index"], raft["applied_index"])
                state = ReplicaState(replica.name, raft["role"], *numbers, *pids)
            session.get(replica.address, replica.api_port, "/readyz")
    except ProbeError as error:
        failed = [line[3:] for line in error.message.splitlines() if line.startswith("[-]")]
        return dataclasses.replace(state, error=", ".join(failed) or error.message)
    return dataclasses.replace(state, serves=True)


def readiness(cluster: Cluster, probe: ApiProbe, timeout: float) -> dict[str, str]:
    """Each node's Ready condition; empty where no API server answers."""
    try:
        nodes = probe.get_json(cluster.api_address, cluster.api_port, hollow_nodes.REAL, timeout)
    except ProbeError:
        return {}
    return {meta.name(node): conditions.status_of(node, "Ready") for node in nodes["items"]}


def _node(processes: ClusterProcesses, node: NodeEntry, readiness: dict[str, str]) -> NodeState:
    return NodeState(
        name=node.name,
        ready=readiness.get(node.name, "Unknown"),
        address=node.address,
        pid=processes.pid(node.name),
        shim_pid=processes.pid(shim_of(node.name)),
    )


old_names.restore(__name__)
