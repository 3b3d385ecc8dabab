"""Decides by its address whether a client may connect to the API (`podling up --allow-from`)."""

import ipaddress
from collections.abc import Set

Network = ipaddress.IPv4Network | ipaddress.IPv6Network


def parse(text: str) -> list[Network]:
    """Parse comma-separated address ranges. Raises ValueError."""
    return [ipaddress.ip_network(each.strip()) for each in text.split(",") if each]


class AllowedClients:
    """The chosen ranges, and the cluster itself: its machines, its pods, and local users."""

    def __init__(self, ranges: str, cluster_network: str, machines: Set[str]) -> None:
        """`machines` are addresses, and may change at any time."""
        self._networks = parse(f"{ranges},{cluster_network},127.0.0.0/8")
        self._machines = machines

    def __call__(self, address: str) -> bool:
        client = ipaddress.ip_address(address)
        return address in self._machines or any(client in each for each in self._networks)
