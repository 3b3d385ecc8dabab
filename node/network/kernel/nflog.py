"""Receives the packets that nftables rules log. Constants: linux/netfilter/nfnetlink_log.h."""

import contextlib
import socket
import struct
from collections.abc import Iterator

from podling.node.network.kernel import netlink
from podling.node.network.kernel.netlink import Message, attribute

_PACKET, _CONFIG = 4 << 8, 4 << 8 | 1
_COMMAND, _MODE, _PAYLOAD, _PREFIX = 1, 2, 9, 10
_BIND, _COPY_PACKET = 1, 2
HEADERS = 64
"""The bytes to copy from each packet: enough for the longest IPv4 header and two ports."""


def subscribe(group: int) -> socket.socket:
    """Return a socket for a log group of the current namespace. Raises OSError."""
    with contextlib.ExitStack() as undo:
        connection = undo.enter_context(netlink.connect(netlink.NETFILTER))
        payload = struct.pack("!BxH", socket.AF_INET, group) + attribute(_COMMAND, bytes([_BIND]))
        payload += attribute(_MODE, struct.pack("!IBx", HEADERS, _COPY_PACKET))
        netlink.request(connection, f"read the log group {group}", Message(_CONFIG, 0, payload))
        undo.pop_all()
    return connection


def entries(connection: socket.socket) -> Iterator[tuple[str, bytes]]:
    """Yield the rule's prefix and the start of each packet that has been logged."""
    with contextlib.suppress(OSError):  # The socket's buffer has overflowed.
        for kind, payload in netlink.pending_messages(connection):
            if kind == _PACKET:
                fields = netlink.attributes(payload[4:])
                yield fields.get(_PREFIX, b"").rstrip(b"\0").decode(), fields.get(_PAYLOAD, b"")
