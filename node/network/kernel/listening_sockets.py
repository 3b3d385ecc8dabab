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
_Socket = tuple[bytes, int, int, int]
"""The address, port, user and inode."""


def list_listeners() -> Iterator[tuple[str, int, str, int]]:
    """Yield the IPv4 address, port, protocol and inode of each listener; `::` counts as 0.0.0.0."""
    for protocol, (address, port, _, inode) in _sockets():
        if len(address) == 4 or address.startswith(_MAPPED) or not any(address):
            yield socket.inet_ntoa(address[-4:]), port, protocol, inode


def owners() -> dict[int, int]:
    """Return the user who has created each listener, by its inode."""
    return {inode: user for _, (_, _, user, inode) in _sockets()}


def _sockets() -> Iterator[tuple[str, _Socket]]:
    with netlink.connect(netlink.SOCK_DIAG) as connection:
        for protocol, (number, states) in _STATES.items():
            for family in (socket.AF_INET, socket.AF_INET6):
                query = struct.pack("=BBxxI48x", family, number, states)
                message = netlink.Message(_BY_FAMILY, netlink.DUMP, query)
                try:
                    replies = netlink.request(connection, "list sockets", message)
                    found = [_from_reply(reply, family) for reply in replies]
                except FileNotFoundError:  # The kernel lacks this protocol's diag module.
                    found = list(_from_proc(protocol, family, states))
                for each in found:
                    yield protocol, each


def _from_reply(reply: bytes, family: int) -> _Socket:
    address = reply[8:12] if family == socket.AF_INET else reply[8:24]
    user, inode = struct.unpack_from("=II", reply, 64)
    return address, int.from_bytes(reply[4:6]), user, inode


def _from_proc(protocol: str, family: int, states: int) -> Iterator[_Socket]:
    """Read listeners from /proc/net, which is slower because it lists all connections too.

    Its addresses are 32-bit words in native byte order.
    """
    path = f"/proc/net/{protocol.lower()}{'6' if family == socket.AF_INET6 else ''}"
    with contextlib.suppress(FileNotFoundError), open(path) as table:
        for row in map(str.split, table.readlines()[1:]):
            if 1 << int(row[3], 16) & states:
                words, _, port = row[1].partition(":")
                numbers = [int(words[at : at + 8], 16) for at in range(0, len(words), 8)]
                address = struct.pack(f"={len(numbers)}I", *numbers)
                yield address, int(port, 16), int(row[7]), int(row[9])
