"""Downloads a store member's snapshot to a file with etcd's Maintenance.Snapshot call.

Like etcd, it asks only one member, because members may be at different revisions.
"""

import asyncio
from dataclasses import dataclass, field
from pathlib import Path

import grpc
import grpc.aio

from podling.aiokit.tls import pem_files
from podling.cluster.errors import LauncherError
from podling.controlplane.etcdpb import auth_pb2, auth_pb2_grpc, rpc_pb2, rpc_pb2_grpc
from podling.controlplane.store.offline.errors import OfflineError
from podling.controlplane.store.offline.saved_snapshot import SnapshotWriter
from podling.controlplane.wal.disk import Disk

_OPTIONS = (
    ("grpc.max_receive_message_length", -1),
    ("grpc.enable_http_proxy", 0),
)
_OF_SOCKETS = (("grpc.ssl_target_name_override", "localhost"),)
"""gRPC options for Unix sockets, whose path cannot be matched against a certificate's names."""


class DownloadError(LauncherError):
    """The snapshot could not be downloaded. No partial file was left."""


@dataclass(frozen=True, slots=True)
class Endpoint:
    """The address of one store or etcd member, and the credentials for connecting to it."""

    address: str
    """The gRPC target: `host:port` or `unix:path`."""
    secure: bool
    authority: Path | None = None
    """The CA certificate as a PEM file, or None for gRPC's default CAs."""
    certificate: Path | None = None
    key: Path | None = None
    user: str = ""
    password: str = field(default="", repr=False)


def save(disk: Disk, endpoint: Endpoint, path: Path, timeout: float) -> int:
    """Run `download` in a new event loop."""
    return asyncio.run(download(disk, endpoint, path, timeout))


async def download(disk: Disk, endpoint: Endpoint, path: Path, timeout: float) -> int:
    """Download the member's snapshot to `path` and return its size in bytes.

    `timeout` is in seconds and applies to connecting and to each chunk. Raises DownloadError and
    OfflineError.
    """
    writer = SnapshotWriter(disk, path)
    try:
        async with _channel(endpoint) as channel:
            metadata = await _login(channel, endpoint, timeout)
            stub = rpc_pb2_grpc.MaintenanceStub(channel)
            replies = aiter(stub.Snapshot(rpc_pb2.SnapshotRequest(), metadata=metadata))
            while reply := await asyncio.wait_for(anext(replies, None), timeout):
                writer.write(reply.blob)
        writer.finish()
    except grpc.aio.AioRpcError as error:
        raise DownloadError(
            f"{endpoint.address} did not send its snapshot: {error.details() or error.code().name}"
        ) from error
    except TimeoutError as error:
        raise DownloadError(
            f"{endpoint.address} did not answer within {timeout:g} s; is it a member's client URL?"
        ) from error
    except OfflineError as error:
        raise DownloadError(
            f"the snapshot from {endpoint.address} is incomplete: {error}"
        ) from error
    finally:
        writer.abandon()
    return writer.size


def _channel(endpoint: Endpoint) -> grpc.aio.Channel:
    if not endpoint.secure:
        return grpc.aio.insecure_channel(endpoint.address, _OPTIONS)
    authority, key, certificate = (
        pem_files.read(path) if path is not None else None
        for path in (endpoint.authority, endpoint.key, endpoint.certificate)
    )
    credentials = grpc.ssl_channel_credentials(authority, key, certificate)
    of_sockets = _OF_SOCKETS if endpoint.address.startswith("unix:") else ()
    return grpc.aio.secure_channel(endpoint.address, credentials, (*_OPTIONS, *of_sockets))


async def _login(
    channel: grpc.aio.Channel, endpoint: Endpoint, timeout: float
) -> tuple[tuple[str, str], ...]:
    """Authenticate if a user was given, and return the gRPC metadata with the token."""
    if not endpoint.user:
        return ()
    stub = auth_pb2_grpc.AuthStub(channel)
    request = auth_pb2.AuthenticateRequest(name=endpoint.user, password=endpoint.password)
    reply = await stub.Authenticate(request, timeout=timeout)
    return (("token", reply.token),)
