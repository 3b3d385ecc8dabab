"""A blocking connection to another machine's agent, for requests that stream much data."""

import http.client
import ssl

from podling.cluster.network.addresses import AGENT_PORT


class AgentConnection(http.client.HTTPSConnection):
    """Has one timeout for connecting, and another for each later read or write."""

    def __init__(
        self, address: str, tls: ssl.SSLContext, connect_seconds: float, silence_seconds: float
    ) -> None:
        super().__init__(address, AGENT_PORT, timeout=connect_seconds, context=tls)
        self._silence_seconds = silence_seconds

    def connect(self) -> None:
        super().connect()
        self.sock.settimeout(self._silence_seconds)
