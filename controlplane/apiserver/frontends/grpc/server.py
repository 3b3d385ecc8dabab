"""The gRPC frontend: `podling.cluster.v1`, with the standard health and reflection services."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import grpc
import grpc.aio
from grpc_health.v1 import health_pb2, health_pb2_grpc
from grpc_reflection.v1alpha import reflection

from podling.aiokit import pem_files
from podling.aiokit.tls import GRPC_HANDSHAKE_SECONDS
from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.frontends.grpc import status_codes
from podling.controlplane.apiserver.frontends.grpc.health import HealthService
from podling.controlplane.apiserver.frontends.grpc.message_budget import MessageBudget
from podling.controlplane.apiserver.frontends.grpc.objects import (
    ObjectsService,
    address_of_peer,
    user_of_peer,
)
from podling.controlplane.apiserver.frontends.grpc.open_calls import OpenCalls
from podling.controlplane.apiserver.frontends.http_server import TlsFiles
from podling.controlplane.apiserver.request.bodies import MAX_BODY
from podling.controlplane.apiserver.users import ANONYMOUS_USER, AUTHENTICATED, User
from podling.controlplane.clusterpb import cluster_pb2, cluster_pb2_grpc
from podling.kube.objects import errors

STOP_GRACE = 1.0
"""Seconds that calls in progress get to finish when the server stops."""
STATUS_GRACE = 0.5
"""Further seconds for sending a status to the calls that did not finish."""
STREAMS_MAX = 1000
"""The most concurrent calls on one connection."""
METADATA_MAX = 16 << 10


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


@dataclass(frozen=True, slots=True)
class ClusterReport:
    """The status of the cluster, as seen by the responding replica."""

    replica: str
    leader: str
    """The name of the Raft leader; empty if it is unknown."""
    replicas: tuple[ReplicaReport, ...]


#: Returns the status of the local store replica.
ReportCluster = Callable[[], Awaitable[ClusterReport]]


@dataclass(frozen=True, slots=True)
class GrpcServerConfig:
    """The addresses, TLS files and limits of the gRPC server."""

    address: str
    """The `host:port` to listen on; port 0 picks a free one."""
    tls: TlsFiles | None
    """TLS files; clients must present a certificate. None means plaintext and anonymous callers."""
    podling_version: str
    message_bytes_max: int = 64 << 20
    """The most bytes that the messages of all calls in progress may use together."""
    message_seconds: float = 10.0
    """The timeout for receiving a call's message."""
    handshake_seconds: float = GRPC_HANDSHAKE_SECONDS
    shared_address: str = ""
    """A further `host:port` on which all replicas of a machine listen (SO_REUSEPORT)."""
    allows: Callable[[str], bool] | None = None
    """Decides by its IP address whether a client may make calls (default: all may)."""
    connections_max: int = 512
    """The most connections. The library's handshakes cannot be measured, but each is bounded."""


class GrpcServer:
    """The gRPC server component. Start it after the `ApiCore` that it serves."""

    name = "apiserver-grpc"

    def __init__(self, config: GrpcServerConfig, core: ApiCore, report: ReportCluster) -> None:
        self._config = config
        self._core = core
        self._report = report
        self.messages = MessageBudget(config.message_bytes_max, config.message_seconds)
        self._health = HealthService(core.readiness, _services())
        self._servers: dict[str, tuple[grpc.aio.Server, OpenCalls]] = {}
        """Each address has its own server, because the library cannot close a single port."""
        self.port = 0
        """The port it listens on, once started."""

    async def start(self) -> None:
        """Start listening. Raises OSError if the address cannot be bound or a file cannot be
        read.
        """
        self.port = await self._open(self._config.address)
        await self.share(True)

    async def share(self, wanted: bool) -> None:
        """Listen on the shared address, or leave it and end its calls. Raises OSError."""
        address = self._config.shared_address
        if not wanted and address in self._servers:
            await self._close(address)
        elif wanted and address and address not in self._servers:
            await self._open(address)

    async def _open(self, address: str) -> int:
        calls = OpenCalls()
        server = grpc.aio.server(
            interceptors=[calls, self.messages],
            options=[
                ("grpc.max_receive_message_length", MAX_BODY + (64 << 10)),
                ("grpc.max_send_message_length", -1),
                ("grpc.max_concurrent_streams", STREAMS_MAX),
                ("grpc.max_allowed_incoming_connections", self._config.connections_max),
                ("grpc.absolute_max_metadata_size", METADATA_MAX),
                # What is compressed may be a thousand times as large in memory.
                ("grpc.compression_enabled_algorithms_bitset", 1),
                ("grpc.so_reuseport", int(bool(self._config.shared_address))),
                ("grpc.server_handshake_timeout_ms", int(self._config.handshake_seconds * 1000)),
                # A client may ping every second, and some pings arrive early.
                ("grpc.http2.min_ping_interval_without_data_ms", 500),
                ("grpc.keepalive_permit_without_calls", 1),
            ],
        )
        cluster_pb2_grpc.add_ObjectsServicer_to_server(
            ObjectsService(self._core, self._user_of), server
        )
        cluster_pb2_grpc.add_ClusterServicer_to_server(
            ClusterService(self._report, self._user_of, self._config.podling_version), server
        )
        health_pb2_grpc.add_HealthServicer_to_server(self._health, server)
        names = (*_services(), health_pb2.DESCRIPTOR.services_by_name["Health"].full_name)
        reflection.enable_server_reflection((*names, reflection.SERVICE_NAME), server)
        port = _bind(server, address, self._config.tls)
        await server.start()
        self._servers[address] = server, calls
        return port

    async def _close(self, address: str) -> None:
        server, calls = self._servers.pop(address)
        calls.end_after(STOP_GRACE)
        await server.stop(STOP_GRACE + STATUS_GRACE)

    def _user_of(self, context: Any) -> User:
        user = user_of_peer(context)
        # The gRPC library accepts connections itself, so other addresses lose their identity here.
        is_allowed = self._config.allows is None or self._config.allows(address_of_peer(context))
        is_revoked = self._core.authentication.callers.is_revoked(user)
        return user if is_allowed and not is_revoked else ANONYMOUS_USER

    async def stop(self) -> None:
        """Report NOT_SERVING, then give calls in progress `STOP_GRACE` seconds to finish."""
        self._health.shut_down()
        await asyncio.gather(*map(self._close, self._servers))


class ClusterService(cluster_pb2_grpc.ClusterServicer):
    """The gRPC service that reports the cluster's status, as this replica sees it."""

    def __init__(
        self, report: ReportCluster, user_of: Callable[[Any], User], podling_version: str
    ) -> None:
        self._report = report
        self._user_of = user_of
        self._version = podling_version

    async def Status(self, request: Any, context: Any) -> cluster_pb2.StatusResponse:
        user = self._user_of(context)
        if AUTHENTICATED not in user.groups:
            refused = errors.Forbidden(message=f'User "{user.name}" cannot read the status')
            await status_codes.abort(context, refused)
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
    )


def _services() -> list[str]:
    return [service.full_name for service in cluster_pb2.DESCRIPTOR.services_by_name.values()]


def _bind(server: grpc.aio.Server, address: str, tls: TlsFiles | None) -> int:
    try:
        if tls is None:
            return server.add_insecure_port(address)
        key, certificate = Path(tls.key), Path(tls.certificate)
        credentials = grpc.ssl_server_credentials(
            [(pem_files.read(key), pem_files.read(certificate))],
            root_certificates=pem_files.read(tls.client_ca),
            require_client_auth=True,
        )
        return server.add_secure_port(address, credentials)
    except RuntimeError as error:
        raise OSError(f"cannot listen on {address}: {error}") from error
