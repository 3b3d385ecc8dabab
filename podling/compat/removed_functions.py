"""Functions that have left modules which still exist. Each imports only what it needs itself."""

import contextlib
from collections.abc import Collection
from typing import Any

from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster
from podling.kube.objects.meta import Object

START_FAILURES = frozenset(
    {
        *("CreateContainerConfigError", "CreateContainerError", "RunContainerError"),
        *("ErrImageNeverPull", "ErrImagePull", "ImagePullBackOff", "InvalidImageName"),
    }
)


def permission(request: Object, parsed: Any) -> str:
    """Return the subresource that the requester must be allowed to create for automatic approval.

    It is empty if the request is never approved automatically.
    """
    from podling.controlplane.controllers.identity import certificate_rules

    return next(iter(certificate_rules.permissions(request, parsed)), "")


def text(word: bytes) -> str:
    """Decode bytes as UTF-8, so that non-text bytes survive encoding (PEP 383)."""
    return word.decode(errors="surrogateescape")


def notes(layout: Layout, cluster: Cluster) -> list[str]:
    """Return a line about the pods that have not started."""
    from podling.cluster.clients.api_client import ApiProbe, ProbeError
    from podling.launcher.checks.stuck_objects import ASK_SECONDS, KUBECTL, LISTED_MAX

    path = f"/api/v1/pods?fieldSelector=status.phase%3DPending&limit={LISTED_MAX}"
    try:
        pods = ApiProbe.of(layout).get_json(
            cluster.api_address, cluster.api_port, path, ASK_SECONDS
        )
    except ProbeError:
        return []
    count = f"{'at least ' if pods['metadata'].get('continue') else ''}{len(pods['items'])}"
    return [f"{count} pod(s) are pending; see: {KUBECTL} get pods -A"] if pods["items"] else []


def replicas_channel(layout: Layout, cluster: Cluster, identity: str, first: int = 0) -> Any:
    """Return an asynchronous gRPC channel to the first replica that responds."""
    import grpc.aio

    from podling.cluster.identity.tls import api_servers
    from podling.programs.node.api_access import CHANNEL_OPTIONS

    servers = api_servers(layout, cluster, first)
    target = "ipv4:" + ",".join(f"{each.address}:{each.grpc_port}" for each in servers)
    files = layout.certificate("ca"), layout.key(identity), layout.certificate(identity)
    tls = grpc.ssl_channel_credentials(*(file.read_bytes() for file in files))
    return grpc.aio.secure_channel(target, tls, CHANNEL_OPTIONS)


async def stay_with_majority(client: Any, replicas: Collection[Any]) -> None:
    """Keep a client with an `HttpTransport` on a replica that has a quorum, if there is one."""
    import asyncio

    from podling.kube.client.transport import TransportError
    from podling.kube.kinds import NAMESPACE
    from podling.kube.objects.errors import ApiError
    from podling.tools.ui.failover import INTERVAL, is_ready

    while len(replicas) > 1:
        await asyncio.sleep(INTERVAL)
        if not await is_ready(client) and any(await asyncio.gather(*map(is_ready, replicas))):
            # This read needs a quorum, and the transport fails over when it gets no answer.
            with contextlib.suppress(ApiError, TransportError):
                await client.get(NAMESPACE, "default")
