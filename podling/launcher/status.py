"""The current status of a cluster on this machine, for `podling status` and `podling chaos`.

All replicas are queried concurrently at their own addresses, because a hung one never responds.
"""

import dataclasses
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

from podling.cluster.clients.api_client import ApiProbe, ProbeError
from podling.cluster.layout import Layout
from podling.cluster.machines.store_health import StoreHealth
from podling.cluster.network import addresses
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import Cluster, NodeEntry, ReplicaEntry, shim_of, store_of
from podling.kube.objects import conditions, meta
from podling.kube.objects.meta import Object
from podling.launcher import hollow_nodes
from podling.launcher.cluster_processes import ClusterProcesses
from podling.launcher.hollow_nodes import HollowNodesState

ASK_SECONDS = 3.0
"""Timeout of a status query in seconds. It is longer than a replica takes to notice a lost
quorum.
"""
STATE_PATH = "/debug/state"
"""The API path of a replica's state, which every API server serves to administrators."""


@dataclass(frozen=True, slots=True)
class ReplicaState:
    name: str
    role: str
    """The Raft role (leader, follower, candidate, pre-candidate), `down`, or `silent` (no
    response).
    """
    term: int | None
    commit_index: int | None
    applied_index: int | None
    pid: int | None
    """The PID of the API server's process, which also runs the scheduler and the controllers."""
    store_pid: int | None = None
    serves: bool = False
    """Whether the replica passes `/readyz`, which requires a quorum."""
    error: str = ""
    """The reason why the replica is running but not serving."""
    store: StoreHealth = dataclasses.field(default_factory=StoreHealth, compare=False)
    """What its store has told about its health."""
    lacks_cel: bool = False
    """Whether its API server has said that it cannot evaluate CEL expressions."""


@dataclass(frozen=True, slots=True)
class NodeState:
    name: str
    ready: str
    """The node's Ready condition according to the API: True, False or Unknown."""
    address: str
    pid: int | None
    shim_pid: int | None
    registered: bool | None = None
    """Whether its Node object exists; None if no API server has listed the Nodes."""
    message: str = ""
    """The message of its Ready condition."""


@dataclass(frozen=True, slots=True)
class ClusterStatus:
    directory: str
    api_url: str
    replicas: tuple[ReplicaState, ...]
    nodes: tuple[NodeState, ...]
    hollow_nodes: HollowNodesState | None = None
    grpc_target: str = ""
    """The gRPC target at which clients on this machine reach a running replica."""

    def to_json(self) -> dict[str, Any]:
        content = dataclasses.asdict(self)
        for replica in content["replicas"]:
            del replica["store"]  # `podling status` has more of it, under `stores`.
        return content

    @property
    def leader(self) -> str | None:
        """The name of the Raft leader, or None. If two replicas claim to lead, the higher term
        wins.
        """
        leaders = [r for r in self.replicas if r.role == "leader"]
        return max(leaders, key=lambda r: r.term or 0).name if leaders else None


def observe(layout: Layout) -> ClusterStatus:
    """Query all replicas and nodes and return the cluster's status. Raises ClusterFileError."""
    cluster = cluster_file.load(layout.cluster_file)
    probe, processes = ApiProbe.of(layout), ClusterProcesses(layout)
    with ThreadPoolExecutor(len(cluster.replicas) + 1) as pool:
        asked = [
            pool.submit(_replica, processes, probe, cluster.reachable(replica))
            for replica in cluster.replicas
        ]
        listed = list_nodes(cluster, probe, ASK_SECONDS)
        replicas = tuple(future.result() for future in asked)
    direct = through_serving_replica(cluster, replicas)
    if listed is None and direct is not cluster:
        listed = list_nodes(direct, probe, ASK_SECONDS)
    nodes = tuple(_node(processes, node, listed) for node in cluster.nodes)
    hollow = hollow_nodes.observe(layout, direct)
    grpc_target = addresses.grpc_target(cluster)
    if cluster.in_memory:
        grpc_target = ""
        replicas = tuple(
            dataclasses.replace(each, role="in memory") if each.role == "on etcd" else each
            for each in replicas
        )
    return ClusterStatus(str(layout.root), cluster.api_url, replicas, nodes, hollow, grpc_target)


def unobserved(layout: Layout, cluster: Cluster) -> ClusterStatus:
    """Return the status of a cluster that cannot be reached from here."""
    replicas = (
        ReplicaState(each.name, "silent", None, None, None, None) for each in cluster.replicas
    )
    nodes = (NodeState(each.name, "Unknown", each.address, None, None) for each in cluster.nodes)
    return ClusterStatus(str(layout.root), cluster.api_url, tuple(replicas), tuple(nodes))


def without_pids(seen: ClusterStatus) -> ClusterStatus:
    """Return the status for a reader in another PID namespace."""
    return dataclasses.replace(
        seen,
        replicas=tuple(dataclasses.replace(r, pid=None, store_pid=None) for r in seen.replicas),
        nodes=tuple(dataclasses.replace(n, pid=None, shim_pid=None) for n in seen.nodes),
        hollow_nodes=seen.hollow_nodes and dataclasses.replace(seen.hollow_nodes, pid=None),
    )


def through_serving_replica(cluster: Cluster, replicas: tuple[ReplicaState, ...]) -> Cluster:
    """The cluster's own address may lead to a replica that is cut off, and cannot list nodes."""
    for replica in replicas:
        if replica.serves:
            entry = cluster.reachable(cluster.replica(replica.name))
            return dataclasses.replace(cluster, api_address=entry.address, api_port=entry.api_port)
    return cluster


def _replica(processes: ClusterProcesses, probe: ApiProbe, replica: ReplicaEntry) -> ReplicaState:
    pids = (processes.pid(replica.name), processes.pid(store_of(replica.name)))
    if pids[0] is None:
        return ReplicaState(replica.name, "down", None, None, None, *pids)
    state = ReplicaState(replica.name, "silent", None, None, None, *pids)
    if processes.is_paused(replica.name):
        return dataclasses.replace(state, error="it is paused")
    try:
        with probe.session(ASK_SECONDS) as session:
            told = session.get_json(replica.address, replica.api_port, STATE_PATH)
            raft = told.get("replica")
            if raft is None:
                state = dataclasses.replace(state, role="on etcd")
            else:
                numbers = (raft["term"], raft["commit_index"], raft["applied_index"])
                state = ReplicaState(replica.name, raft["role"], *numbers, *pids)
                state = dataclasses.replace(state, store=StoreHealth.of(raft))
            state = dataclasses.replace(state, lacks_cel=lacks_cel(told))
            session.get(replica.address, replica.api_port, "/readyz")
    except ProbeError as error:
        return dataclasses.replace(state, error=error.failed_checks or error.message)
    return dataclasses.replace(state, serves=True)


def lacks_cel(state: Object) -> bool:
    """Read the response to STATE_PATH, in which the previous release says nothing about CEL."""
    return state.get("has_cel") is False


def list_nodes(cluster: Cluster, probe: ApiProbe, timeout: float) -> dict[str, Object] | None:
    """Return the Nodes by name, or None if no API server responds."""
    try:
        nodes = probe.get_json(cluster.api_address, cluster.api_port, hollow_nodes.REAL, timeout)
    except ProbeError:
        return None
    return {meta.name(node): node for node in nodes["items"]}


def _node(
    processes: ClusterProcesses, node: NodeEntry, listed: dict[str, Object] | None
) -> NodeState:
    found = (listed or {}).get(node.name, {})
    return NodeState(
        name=node.name,
        ready=conditions.status_of(found, "Ready"),
        address=node.address,
        pid=processes.pid(node.name),
        shim_pid=processes.pid(shim_of(node.name)),
        registered=None if listed is None else node.name in listed,
        message=(conditions.of(found, "Ready") or {}).get("message", ""),
    )
