"""The call `Objects.Apply`."""

from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.clusterpb import cluster_pb2
from podling.kube.objects import errors


async def apply(core: ApiCore, request: cluster_pb2.ApplyRequest) -> cluster_pb2.ApplyResponse:
    raise errors.MethodNotAllowed(verb="apply")
