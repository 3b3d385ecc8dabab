"""The gRPC service `podling.cluster.v1.Pods`, which reads logs and runs commands."""

from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.clusterpb import cluster_pb2_grpc


class PodsService(cluster_pb2_grpc.PodsServicer):
    def __init__(self, core: ApiCore) -> None:
        self._core = core
