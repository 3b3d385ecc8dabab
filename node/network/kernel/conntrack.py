"""Lists and deletes conntrack entries. Constants: linux/netfilter/nfnetlink_conntrack.h."""

import socket
from collections.abc import Iterator
from typing import NamedTuple

from podling.node.network.kernel import netlink
from podling.node.network.kernel.netlink import Message, attribute, attributes

_GET = 1 << 8 | 1
_DELETE = 1 << 8 | 2
_MARK, _MARK_MASK = 8, 21
_ORIGINAL = 1
_REPLY = 2
_ADDRESSES = 1
_PORTS = 2
_SOURCE = (1, 2)
_DESTINATION = (2, 3)
"""The netlink attribute types of the address and the port in a conntrack tuple."""


class Entry(NamedTuple):
    """A conntrack entry's mark, and its destination before and after DNAT."""

    mark: int
    called: tuple[str, int]
    reached: tuple[str, int]


def list_by_mark(connection: socket.socket, mark: int, mask: int) -> Iterator[Entry]:
    """Yield the IPv4 conntrack entries whose mark equals `mark` under `mask`. Raises OSError."""
    query = Message(_GET, netlink.DUMP, bytes([socket.AF_INET, 0, 0, 0]) + _filter(mark, mask))
    for reply in netlink.request(connection, "list UDP flows", query):
        found = attributes(reply[4:])
        called = _address_and_port(found[_ORIGINAL], *_DESTINATION)
        yield Entry(
            int.from_bytes(found[_MARK]), called, _address_and_port(found[_REPLY], *_SOURCE)
        )


def delete_by_mark(connection: socket.socket, mark: int) -> None:
    """Delete the conntrack entries that have this mark. Raises OSError."""
    chosen = _filter(mark, 0xFFFFFFFF)
    netlink.request(connection, "forget UDP flows", Message(_DELETE, 0, bytes(4) + chosen))


def _filter(mark: int, mask: int) -> bytes:
    return attribute(_MARK, mark.to_bytes(4)) + attribute(_MARK_MASK, mask.to_bytes(4))


def _address_and_port(direction: bytes, address: int, port: int) -> tuple[str, int]:
    parts = attributes(direction)
    host = socket.inet_ntoa(attributes(parts[_ADDRESSES])[address])
    return host, int.from_bytes(attributes(parts[_PORTS]).get(port, b""))
