"""Aborts TCP connections with sock_diag(7), like `ss --kill`. Needs CAP_NET_ADMIN."""

import contextlib
import socket
import struct
from collections.abc import Container

from podling.node.network.kernel import netlink

_BY_FAMILY, _DESTROY = 20, 21
_OPEN_STATES = sum(1 << state for state in (1, 2, 4, 5))
"""ESTABLISHED, SYN_SENT, FIN_WAIT1 and FIN_WAIT2: those in which a program may await its peer."""
_MAPPED = bytes(10) + b"\xff\xff"
_REQUEST = struct.Struct("=BBxxI48s")


def abort(sources: Container[str], destinations: Container[str]) -> None:
    """Make this network namespace's connections between these IPv4 addresses fail at once.

    Raises OSError, also if the kernel was built without CONFIG_INET_DIAG_DESTROY.
    """
    with netlink.connect(netlink.SOCK_DIAG) as connection:
        for family in (socket.AF_INET, socket.AF_INET6):
            query = _REQUEST.pack(family, socket.IPPROTO_TCP, _OPEN_STATES, b"")
            listing = netlink.Message(_BY_FAMILY, netlink.DUMP, query)
            for reply in netlink.request(connection, "list connections", listing):
                source, destination = _ipv4(reply[8:24], family), _ipv4(reply[24:40], family)
                if source in sources and destination in destinations:
                    one = _REQUEST.pack(family, socket.IPPROTO_TCP, _OPEN_STATES, reply[4:52])
                    with contextlib.suppress(FileNotFoundError):  # It has just ended.
                        netlink.request(
                            connection, "abort a connection", netlink.Message(_DESTROY, 0, one)
                        )


def _ipv4(address: bytes, family: int) -> str:
    if family == socket.AF_INET:
        return socket.inet_ntoa(address[:4])
    return socket.inet_ntoa(address[-4:]) if address.startswith(_MAPPED) else ""
