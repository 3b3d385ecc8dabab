"""Asks single API servers whether they are ready. Nodes use `podling.kube.replicas` instead."""

import asyncio
import ssl

from yarl import URL

from podling.aiokit.links import Links
from podling.aiokit.relay.destinations import Address
from podling.kube.client.http_transport import HttpTransport, HttpTransportConfig
from podling.kube.client.transport import HttpRequest, TransportError

READYZ = HttpRequest("GET", "/readyz", headers={"Accept": "*/*", "User-Agent": "podling-proxy"})


class ApiProbes:
    """The component that keeps the connections of the probes. It must stop after the proxy."""

    name = "api-probes"

    def __init__(self, tls: ssl.SSLContext, links: Links) -> None:
        self._tls = tls
        self._config = HttpTransportConfig(links=links)
        self._transports: dict[Address, HttpTransport] = {}

    async def start(self) -> None:
        """Do nothing: the first probe of a server connects to it."""

    async def stop(self) -> None:
        for transport in self._transports.values():
            await transport.close()

    async def is_ready(self, server: Address, seconds: float) -> bool:
        if server not in self._transports:
            url = URL.build(scheme="https", host=server[0], port=server[1])
            self._transports[server] = HttpTransport([str(url)], self._tls, self._config)
        try:
            # The transport's own timeout would also abort the more patient probes of this server.
            async with asyncio.timeout(seconds):
                return (await self._transports[server].request(READYZ, timeout=60)).status == 200
        except (TransportError, TimeoutError):
            return False
