"""Lists listening sockets with sock_diag(7), like `ss -lntu`. Needs no privileges."""

import contextlib
import socket
import struct
from collections.abc import Iterator

from podling.node.network.kernel import netlink

_BY_FAMILY = 20
_STATES = {"TCP": (socket.IPPROTO_TCP, 1 << 10), "UDP": (socket.IPPROTO_UDP, 1 << 7)}
"""TCP_LISTEN, and TCP_CLOSE, which is the state of a UDP socket that is not connected."""
_MAPPED = bytes(10) + b"\xff\xff"


def list_listeners() -> Iterator[tuple[str, int, str, int]]:
    """Yield the IPv4 address, port, protocol and inode of each listener; `::` counts as 0.0.0.0."""
    with netlink.connect(netlink.SOCK_DIAG) as connection:
        for protocol, (number, states) in _STATES.items():
            for family in (socket.AF_INET, socket.AF_INET6):
                query = struct.pack("=BBxxI48x", family, number, states)
                message = netlink.Message(_BY_FAMILY, netlink.DUMP, query)
                try:
                    replies = netlink.request(connection, "list sockets", message)
                    found = [
                        (
                            reply[8:24],
                            int.from_bytes(reply[4:6]),
                            struct.unpack_from("=I", reply, 68)[0],
                        )
                        for reply in replies
                    ]
                except FileNotFoundError:  # The kernel lacks this protocol's diag module.
                    found = list(_from_proc(protocol, family, states))
                for address, port, inode in found:
                    if family == socket.AF_INET:
                        yield socket.inet_ntoa(address[:4]), port, protocol, inode
                    elif address.startswith(_MAPPED) or not any(address):
                        yield socket.inet_ntoa(address[12:]), port, protocol, inode


def _from_proc(protocol: str, family: int, states: int) -> Iterator[tuple[bytes, int, int]]:
    """Read listeners from /proc/net, which is slower because it lists all connections too.

    Its addresses are 32-bit words in native byte order.
    """
    path = f"/proc/net/{protocol.lower()}{'6' if family == socket.AF_INET6 else ''}"
    with contextlib.suppress(FileNotFoundError), open(path) as table:
        for row in map(str.split, table.readlines()[1:]):
            if 1 << int(row[3], 16) & states:
                words, _, port = row[1].partition(":")
                numbers = [int(words[at : at + 8], 16) for at in range(0, len(words), 8)]
                yield struct.pack(f"={len(numbers)}I", *numbers), int(port, 16), int(row[9])
