"""The ports of the machine that lead to a node or to the API (`podling up --publish`). Pure."""

import re
from ipaddress import IPv4Address
from typing import NamedTuple

LOCALHOST = "127.0.0.1"
API = "api"
_ENTRY = re.compile(r"(?:([\d.]+):)?(\d+)=(?:api|([a-z0-9.-]+):(\d+)(/udp)?)")


class Published(NamedTuple):
    """A listener on the machine, and where it leads."""

    address: str
    port: int
    node: str = ""
    """Empty for the API."""
    node_port: int = 0
    protocol: str = "TCP"

    def fits(self, nodes: list[str]) -> bool:
        """Return whether one of these nodes can listen for it. Any node can for the API."""
        return self.node in nodes if self.node else bool(nodes)

    def __str__(self) -> str:
        target = f"{self.node}:{self.node_port}" if self.node else API
        return f"{self.address}:{self.port}={target}{'/udp' if self.protocol == 'UDP' else ''}"


def parse(text: str) -> list[Published]:
    """Parse comma-separated entries such as `8080=node-1:30080`. Raises ValueError."""
    found = [_entry(each) for each in text.split(",") if each]
    places = [(each.address, each.port, each.protocol) for each in found]
    for place in places:
        if places.count(place) > 1:
            raise ValueError(f"{place[0]}:{place[1]} is published twice")
    return found


def _entry(text: str) -> Published:
    match = _ENTRY.fullmatch(text)
    if not match or not all(0 < int(port) < 1 << 16 for port in (match[2], match[4] or 1)):
        raise ValueError(f"{text!r} is not [ADDRESS:]PORT=NODE:PORT[/udp] or [ADDRESS:]PORT=api")
    address = IPv4Address(match[1] or LOCALHOST)
    if address.is_unspecified:
        raise ValueError(f"{address} would take the port from every Service; name one address")
    protocol = "UDP" if match[5] else "TCP"
    return Published(str(address), int(match[2]), match[3] or "", int(match[4] or 0), protocol)
