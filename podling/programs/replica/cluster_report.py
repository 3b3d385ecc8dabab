"""Converts a replica's status into the formats of /debug/state and of the cluster gRPC API."""

import dataclasses
from collections.abc import Mapping, Sequence

from podling.cluster.state.cluster_file import ReplicaEntry
from podling.controlplane.apiserver.frontends.grpc.server import ClusterReport, ReplicaReport
from podling.controlplane.replica.status import ReplicaStatus
from podling.controlplane.store.store import StoreStatus


def state(status: StoreStatus) -> Mapping[str, object]:
    """Return the store's status as JSON-compatible data for /debug/state."""
    replica = dataclasses.asdict(status.replica)
    replica["peers"] = {f"{member:x}": peer for member, peer in replica["peers"].items()}
    replica["connected"] = [f"{member:x}" for member in sorted(replica["connected"])]
    store = {
        field.name: getattr(status, field.name)
        for field in dataclasses.fields(status)
        if field.name != "replica"
    }
    return {"replica": replica, "store": store}


def cluster_report(entries: Sequence[ReplicaEntry], status: ReplicaStatus) -> ClusterReport:
    """Return the report for `podling.cluster.v1`. Of other replicas it only knows which one
    leads.
    """
    leaders = [r.name for r in entries if r.member_id == status.leader_id]
    replicas = []
    for entry in entries:
        address = f"{entry.address}:{entry.peer_port}"
        if entry.member_id == status.member_id:
            role = status.role.replace("pre-", "")
            numbers = (status.term, status.commit_index, status.applied_index)
            replicas.append(ReplicaReport(entry.name, address, role, *numbers))
        else:
            role = "leader" if entry.name in leaders else ""
            replicas.append(ReplicaReport(entry.name, address, role))
    return ClusterReport(status.name, leaders[0] if leaders else "", tuple(replicas))
