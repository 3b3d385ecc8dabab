"""Decides who may use `localhost` and the names below it. Pure.

Such a name looks private, but any host that reaches the proxy can send it in a request.
"""

from collections.abc import Container
from ipaddress import ip_address
from typing import NamedTuple

from podling.proxy.http_core import trusted_proxies
from podling.proxy.http_core.messages import Request
from podling.proxy.http_core.routing import Refused, split_authority


class Insiders(NamedTuple):
    """The addresses of the cluster's machines and pods. Loopback addresses always count."""

    networks: trusted_proxies.Networks = ()
    machines: Container[str] = ()

    def has(self, address: str) -> bool:
        parsed = ip_address(address)
        is_in_network = any(parsed in each for each in self.networks)
        return parsed.is_loopback or is_in_network or address in self.machines

    def have_sent(self, request: Request, address: str) -> bool:
        """Whether a request began in the cluster. `address` is that of its connection.

        A proxy on one of the machines may pass on anybody's requests. So the addresses in its
        headers count even if it is not trusted, which is safe because they can only deny access.
        """
        return self.has(address) and all(map(self.has, trusted_proxies.claimed(request)))


def is_local(authority: bytes) -> bool:
    """Whether a request's host is `localhost` or a name below it, as routing reads it."""
    if b"localhost" not in authority.lower():  # This spares most requests the parsing.
        return False
    try:
        host, _ = split_authority(authority)
    except Refused:  # Routing refuses it too.
        return False
    return host.rpartition(".")[2] == "localhost"
