"""The call `Objects.Kinds`."""

from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.clusterpb import cluster_pb2
from podling.kube.objects import errors


async def served_kinds(core: ApiCore) -> cluster_pb2.KindsResponse:
    raise errors.MethodNotAllowed(verb="list")
