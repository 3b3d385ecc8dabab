"""Relays the ports of `podling up --publish` that lead to a node. The first also has the API."""

import socket
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from ipaddress import ip_network

from podling.aiokit.sockets import addresses
from podling.aiokit.sockets.kept_listeners import Keeper
from podling.cluster.config import allowed_clients, published_ports
from podling.cluster.config.published_ports import LOCALHOST, Published
from podling.cluster.state.cluster_file import Cluster, NodeEntry
from podling.traffic.ports.low_ports import listening_port
from podling.traffic.relay.destinations import Address, OneDestination, Outbound
from podling.traffic.relay.relays import Relays, Serving

WEB_PORTS = 80, 443


@dataclass(frozen=True, slots=True)
class _WithFallback(OneDestination):
    fallback: Address

    def order(self, client: str, now: float) -> Sequence[Address]:
        return self.endpoint, self.fallback


def _source(entry: Published, kind: int, client: str, endpoint: str) -> socket.socket | None:
    """Keep the Ingress on localhost from taking another host's call for one of this machine."""
    if endpoint != LOCALHOST or client == entry.address or client.startswith("127."):
        return None
    return addresses.bind_source(socket.socket(type=kind), entry.address)


class Publisher:
    """The component that listens at a node's published ports. A taken port fails its start."""

    name = "published-ports"

    def __init__(self, cluster: Cluster, node: NodeEntry, keeper: Keeper | None = None) -> None:
        self._keeper = keeper or Keeper()
        self._cluster = cluster
        self._node = node
        self._relays = Relays(self.name)
        self._open: list[Serving] = []

    async def start(self) -> None:
        for entry in published_ports.parse(self._cluster.publish):
            if (entry.node or self._cluster.nodes[0].name) == self._node.name:
                await self._serve(entry)

    async def stop(self) -> None:
        for serving in self._open:
            serving.close()
        await self._relays.close()

    async def _serve(self, entry: Published) -> None:
        at = entry.address, listening_port(entry.port), entry.protocol
        await self._keeper.reclaim(*at)
        try:
            listener = addresses.listen(*at)
        except OSError as error:
            raise OSError(error.errno, f"cannot publish {entry}: {error.strerror}") from None
        if not entry.node and self._cluster.allow_from:  # The API sees only the relay's address.
            own = ip_network("127.0.0.0/8"), ip_network(entry.address)
            addresses.accept_only(
                listener, [*allowed_clients.parse(self._cluster.allow_from), *own]
            )
        else:  # The previous process may have had other settings.
            addresses.accept_only(listener, ())
        await self._keeper.keep(listener)
        outbound = Outbound(partial(_source, entry), keeps_localhost=True)
        self._open.append(await self._relays.serve(listener, self._destinations(entry), outbound))

    def _destinations(self, entry: Published) -> OneDestination:
        if not entry.node:
            return OneDestination((self._cluster.api_address, self._cluster.api_port))
        endpoint = self._node.address, entry.node_port
        ingress = dict(zip(WEB_PORTS, self._cluster.local_ingress_ports, strict=True))
        fallback = LOCALHOST, ingress.get(entry.node_port, 0)
        if entry.protocol == "TCP" and fallback[1] and fallback != (entry.address, entry.port):
            # A controller with a hostPort comes first, and Podling's own Ingress otherwise.
            return _WithFallback(endpoint, fallback)
        return OneDestination(endpoint)
