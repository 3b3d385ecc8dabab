"""The gRPC service `podling.cluster.v1.Cluster`, which reports on the replicas."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any

from podling.controlplane.apiserver.frontends.grpc import rest_calls
from podling.controlplane.clusterpb import cluster_pb2, cluster_pb2_grpc


@dataclass(frozen=True, slots=True)
class ReplicaReport:
    """The Raft status of one control-plane replica."""

    name: str
    peer_address: str = ""
    role: str = ""
    """`follower`, `candidate`, `leader`, `learner`; empty if not known."""
    term: int = 0
    commit_index: int = 0
    applied_index: int = 0
    grpc_address: str = ""
    api_address: str = ""
    reachable: bool = True
    lag_entries: int | None = None
    lag_seconds: float | None = None
    """How far it is behind the leader; None if that is not known."""


@dataclass(frozen=True, slots=True)
class ClusterReport:
    """The status of the cluster, as seen by the responding replica."""

    replica: str
    leader: str
    """The name of the Raft leader; empty if it is unknown."""
    replicas: tuple[ReplicaReport, ...]


#: Returns the status of all replicas.
ReportCluster = Callable[[], Awaitable[ClusterReport]]


class ClusterService(cluster_pb2_grpc.ClusterServicer):
    """The gRPC service that reports the cluster's status, as this replica sees it."""

    def __init__(self, report: ReportCluster, podling_version: str) -> None:
        self._report = report
        self._version = podling_version

    async def Status(
        self, request: cluster_pb2.StatusRequest, context: Any
    ) -> cluster_pb2.StatusResponse:
        rest_calls.require_authenticated("read the status")
        report = await self._report()
        return cluster_pb2.StatusResponse(
            replica=report.replica,
            leader=report.leader,
            replicas=[_replica(one) for one in report.replicas],
            version=self._version,
        )


def _replica(report: ReplicaReport) -> cluster_pb2.Replica:
    roles = dict(cluster_pb2.Replica.Role.items())
    return cluster_pb2.Replica(
        name=report.name,
        peer_address=report.peer_address,
        role=roles.get(report.role.removeprefix("pre-").upper(), cluster_pb2.Replica.UNKNOWN),
        term=report.term,
        commit_index=report.commit_index,
        applied_index=report.applied_index,
        grpc_address=report.grpc_address,
        api_address=report.api_address,
        reachable=report.reachable,
        lag_entries=report.lag_entries,
        lag_seconds=report.lag_seconds,
    )
