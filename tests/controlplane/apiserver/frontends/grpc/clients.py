"""A client of the gRPC frontend, and a cluster report to serve to it."""

from dataclasses import dataclass
from typing import Any

import grpc
import grpc.aio
import orjson
import pytest

from podling.controlplane.apiserver.frontends.grpc.cluster import ClusterReport, ReplicaReport
from podling.controlplane.apiserver.frontends.grpc.server import GrpcServer
from podling.controlplane.apiserver.frontends.grpc.status_codes import STATUS_METADATA
from podling.controlplane.clusterpb import cluster_pb2, cluster_pb2_grpc
from tests.controlplane.apiserver.server import HOST, Certificates

CONFIG_MAP = cluster_pb2.Kind(api_version="v1", kind="ConfigMap")


async def report() -> ClusterReport:
    return ClusterReport(
        "replica-2",
        "replica-1",
        (
            ReplicaReport("replica-1", "127.9.255.1:2380", "leader"),
            ReplicaReport("replica-2", "127.9.255.2:2380", "follower", 3, 41, 40),
            ReplicaReport("replica-3", "127.9.255.3:2380"),
        ),
    )


@dataclass
class Client:
    channel: grpc.aio.Channel

    @property
    def objects(self) -> Any:
        return cluster_pb2_grpc.ObjectsStub(self.channel)

    @property
    def cluster(self) -> Any:
        return cluster_pb2_grpc.ClusterStub(self.channel)

    async def create(self, body: Any, **more: Any) -> Any:
        request = cluster_pb2.CreateRequest(
            kind=CONFIG_MAP, namespace="default", object=orjson.dumps(body), **more
        )
        return orjson.loads((await self.objects.Create(request)).object)


def connect(
    server: GrpcServer, certificates: Certificates, user: str, options: Any = ()
) -> grpc.aio.Channel:
    read = {name: certificates.path(name).read_bytes() for name in
            ("ca.crt", f"{user}.key", f"{user}.crt")}  # fmt: skip
    credentials = grpc.ssl_channel_credentials(  # type: ignore[no-untyped-call]
        read["ca.crt"], read[f"{user}.key"], read[f"{user}.crt"]
    )
    return grpc.aio.secure_channel(f"{HOST}:{server.port}", credentials, options)


async def refused(call: Any) -> tuple[grpc.StatusCode, Any]:
    """The code of a call that must fail, and the Status in its trailing metadata."""
    with pytest.raises(grpc.aio.AioRpcError) as caught:
        await call
    trailing = dict(iter(caught.value.trailing_metadata() or ()))
    return caught.value.code(), orjson.loads(trailing[STATUS_METADATA])
