"""Keeps the page on a replica that has a quorum. Without one, its watches would fall silent."""

import asyncio
from collections.abc import Collection, Iterable

from yarl import URL

from podling.kube.client import kubeconfig
from podling.kube.client.client import Client
from podling.kube.client.kubeconfig import Kubeconfig
from podling.kube.client.transport import Transport, TransportError
from podling.kube.objects.errors import ApiError
from podling.kube.replicas.choice import Pace
from podling.kube.replicas.transport import ReplicaTransport

PACE = Pace(quiet=1.0, patience=0.75)
INTERVAL = 2.0
MOVE_TRIES = 5


def transport(config: Kubeconfig, urls: Collection[str], *, may_grow: bool = False) -> Transport:
    """Return a transport to one server of any sort, or to the best of several replicas."""
    if len(urls) <= 1 and not may_grow:
        return kubeconfig.transport(config, tuple(urls))
    settings = kubeconfig.settings_of(config)
    return ReplicaTransport(_servers(urls), PACE, config.ssl_context(), settings, expects_503=True)


def set_replicas(shared: Transport, urls: Iterable[str]) -> None:
    """Give other replicas to a transport that was made with `may_grow`."""
    assert isinstance(shared, ReplicaTransport)
    shared.finder.set_replicas(_servers(urls))


def _servers(urls: Iterable[str]) -> list[tuple[str, int]]:
    return [(str(each.host), each.port or 0) for each in map(URL, urls)]


async def reaches_quorum(client: Client, replicas: Collection[Client]) -> bool:
    """Return whether the client's replica is ready. If only others are, wait for the move."""
    for _ in range(MOVE_TRIES):
        if await is_ready(client):
            return True
        if not any(await asyncio.gather(*map(is_ready, replicas))):
            break
        await asyncio.sleep(INTERVAL)
    return False


async def is_ready(client: Client) -> bool:
    try:
        await client.raw("GET", "/readyz", accept="*/*")
    except ApiError, TransportError:
        return False
    return True
