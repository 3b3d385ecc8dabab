"""Sends netlink(7) requests and parses their replies. The constants are from linux/netlink.h."""

import os
import socket
import struct
from collections.abc import Iterator
from typing import NamedTuple

ROUTE, SOCK_DIAG, NETFILTER = 0, 4, 12
DUMP = 0x300
REPLACE, EXCLUSIVE, CREATE, APPEND = 0x100, 0x200, 0x400, 0x800

_REQUEST = 0x1
_ERROR, _DONE = 2, 3
_NESTED = 0x8000
_HEADER = struct.Struct("=IHHII")
_REPLY_MAX = 1 << 16
_SO_SNDBUFFORCE = 32


class Message(NamedTuple):
    """One netlink request."""

    type: int
    flags: int
    payload: bytes


def connect(protocol: int) -> socket.socket:
    """Open a netlink socket in this thread's network namespace, which the socket keeps alive."""
    return socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, protocol)


def request(connection: socket.socket, what: str, *messages: Message) -> list[bytes]:
    """Send messages and return the reply payloads. Raises OSError with the text "cannot `what`".

    The kernel queues its replies synchronously, during our system calls, so this never has to wait.
    """
    data = b"".join(map(encode, messages))
    if len(data) > _REPLY_MAX:  # A transaction must fit in the socket's buffer.
        try:
            connection.setsockopt(socket.SOL_SOCKET, _SO_SNDBUFFORCE, len(data))
        except PermissionError:  # Only the machine's root may exceed net.core.wmem_max.
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, len(data))
    connection.send(data)
    replies = list(pending_messages(connection))
    for kind, payload in replies:
        if kind in (_ERROR, _DONE) and (number := -struct.unpack_from("=i", payload)[0]) > 0:
            raise OSError(number, f"cannot {what}: {os.strerror(number)}")
    return [payload for kind, payload in replies if kind not in (_ERROR, _DONE)]


def encode(message: Message) -> bytes:
    kind, flags, payload = message
    return _HEADER.pack(_HEADER.size + len(payload), kind, flags | _REQUEST, 0, 0) + payload


def attribute(kind: int, value: bytes | str | int) -> bytes:
    """Encode a netlink attribute. An integer takes 32 bits in native byte order."""
    if isinstance(value, str):
        value = os.fsencode(value) + b"\0"
    elif isinstance(value, int):
        value = struct.pack("=I", value)
    return struct.pack("=HH", 4 + len(value), kind) + value + bytes(-len(value) % 4)


def nested(kind: int, *children: bytes) -> bytes:
    return attribute(kind | _NESTED, b"".join(children))


def attributes(data: bytes) -> dict[int, bytes]:
    """Decode a sequence of netlink attributes, and return their values by type."""
    found, at = {}, 0
    while at < len(data):
        length, kind = struct.unpack_from("=HH", data, at)
        found[kind & ~_NESTED] = data[at + 4 : at + length]
        at += length + -length % 4
    return found


def pending_messages(connection: socket.socket) -> Iterator[tuple[int, bytes]]:
    """Yield the type and payload of each message that is waiting."""
    while True:
        try:
            data = connection.recv(_REPLY_MAX)
        except BlockingIOError:
            return
        at = 0
        while at < len(data):
            length, kind, *_ = _HEADER.unpack_from(data, at)
            yield kind, data[at + _HEADER.size : at + length]
            at += length + -length % 4
