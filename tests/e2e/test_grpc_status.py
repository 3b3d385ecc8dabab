"""`Cluster.Status` tells each replica's role, reachability and lag, whichever replica answers."""

import grpc
import pytest

from podling.controlplane.clusterpb import cluster_pb2 as pb
from podling.controlplane.clusterpb.cluster_pb2_grpc import ClusterStub
from tests.waiting import eventually

pytestmark = [pytest.mark.e2e, pytest.mark.release, pytest.mark.timeout(600)]


def status(cluster, name):
    layout, entry = cluster.launcher.layout, cluster.launcher.load().replica(name)
    files = layout.certificate("ca"), layout.key("admin"), layout.certificate("admin")
    credentials = grpc.ssl_channel_credentials(*(each.read_bytes() for each in files))
    options = [("grpc.enable_http_proxy", 0)]
    with grpc.secure_channel(f"{entry.address}:{entry.grpc_port}", credentials, options) as channel:
        return ClusterStub(channel).Status(pb.StatusRequest(), timeout=60, wait_for_ready=True)


def expect(cluster, name, *expected):
    """Each row has a role, whether the replica is reachable, and whether it lags, if known."""

    def rows():
        return {
            (
                e.Role.Name(e.role),
                e.reachable,
                e.lag_entries > 0 if e.HasField("lag_entries") else None,
            )
            for e in status(cluster, name).replicas
        }

    eventually(lambda: rows() == set(expected), 60, lambda: f"{expected} at {name}: {rows()}")


@pytest.mark.podling(fresh=True, nodes=0)
@pytest.mark.parametrize("fault", ["kill", "pause", "cut"])
def test_a_broken_follower_differs_from_a_healthy_one(podling_cluster, fault):
    cluster, names = podling_cluster, {"replica-1", "replica-2", "replica-3"}
    healthy = ("LEADER", True, False), ("FOLLOWER", True, False)
    for name in names:
        expect(cluster, name, *healthy)
    broken = min(names - {status(cluster, "replica-1").leader})
    getattr(cluster.chaos, fault)(broken)
    for name in names - {broken}:
        expect(cluster, name, *healthy, ("UNKNOWN", False, True))
    if fault == "cut":
        expect(cluster, broken, ("CANDIDATE", True, None), ("UNKNOWN", False, None))
