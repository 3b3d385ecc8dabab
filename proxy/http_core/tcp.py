"""What the proxy needs of a TCP connection beyond reading and writing."""

import asyncio
import math
import socket
import struct

_TIMES = struct.Struct("44xI8xI")
"""The milliseconds since data was last sent and since the last ACK, in Linux's `tcp_info`."""


def stalled_seconds(connection: socket.socket | None) -> float:
    """Return for how long the peer has taken no data; infinity if that is not known.

    The event loop does not show this. The kernel holds megabytes for a slow reader, and asks for
    more only once a third of them are gone, which can take minutes.
    """
    if connection is None:
        return math.inf
    try:
        info = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _TIMES.size)
        return float(max(_TIMES.unpack(info))) / 1000
    except (OSError, struct.error):
        return math.inf


def half_close(transport: asyncio.Transport) -> bool:
    """Close the sending side, which TLS cannot do, and return whether that has worked."""
    if transport.is_closing() or not transport.can_write_eof():
        return False
    try:
        transport.write_eof()
    except OSError:
        return False
    return True
