"""Tells a slow link, a lossy one and a small MTU apart, without TLS, which fails on all of them.

The kernel of the other machine answers a connection, which measures the link. Its agent ends the
connection at the first bytes that are not TLS, which shows that a packet of that size has arrived.
"""

import asyncio
import contextlib
import socket
import struct
from collections.abc import Sequence
from dataclasses import dataclass, replace

from podling.cluster.machines.machine_messages import SLOW_LINK_SECONDS, Flaw

TRIES = 4
SECONDS = 3.0
RESENT_SECONDS = 0.9
"""Linux repeats a lost request for a connection after a second."""
SMALL = 64
PACKET_MAX = 9000
TCP_INFO = 11
_INFO = struct.Struct("68xI28xI")
"""`tcpi_rtt` in microseconds and `tcpi_total_retrans` of Linux's `struct tcp_info`."""


@dataclass(frozen=True, slots=True)
class Trial:
    """One connection, on which one packet was sent."""

    round_trip: float | None = None
    """As the kernel has measured it, which a busy process does not change. None if unconnected."""
    was_resent: bool = False
    arrived: bool = False


async def flaw(address: str, port: int, *, after: asyncio.Event) -> Flaw:
    """Return what is wrong with the path to an agent.

    It first waits briefly for `after`, so that it does not delay requests that are being timed.
    """
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(2 * SLOW_LINK_SECONDS):
            await after.wait()
    # The large ones go first, so that an agent that is only busy does not answer just the small.
    sizes = [PACKET_MAX] * TRIES + [SMALL] * TRIES
    trials = await asyncio.gather(*(_try(address, port, size) for size in sizes))
    return judge(large=trials[:TRIES], small=trials[TRIES:])


def judge(small: Sequence[Trial], large: Sequence[Trial]) -> Flaw:
    """Name the flaw that the trials show. A path on which nothing passes is blocked, not flawed."""
    trials = [*small, *large]
    times = [each.round_trip for each in trials if each.round_trip is not None]
    if not times:
        return ""
    if min(times) >= RESENT_SECONDS:  # Packets may then be repeated or late without any loss.
        return "slow"
    if all(each.arrived for each in small) and not any(each.arrived for each in large):
        return "mtu"
    if len(times) < len(trials) or any(each.was_resent for each in trials):
        return "lossy"
    return "slow" if min(times) >= SLOW_LINK_SECONDS else ""


async def _try(address: str, port: int, size: int) -> Trial:
    loop, trial = asyncio.get_running_loop(), Trial()
    with contextlib.suppress(OSError), socket.socket() as connection:
        connection.setblocking(False)
        async with asyncio.timeout(SECONDS):
            await loop.sock_connect(connection, (address, port))
            info = connection.getsockopt(socket.IPPROTO_TCP, TCP_INFO, _INFO.size)
            microseconds, resent = _INFO.unpack(info.ljust(_INFO.size, b"\0"))
            trial = Trial(microseconds / 1e6, was_resent=resent > 0)
            # Virtual links pass a burst of several packets as a whole, whatever their MTU.
            size = min(size, connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG))
            await loop.sock_sendall(connection, b"?" * size)
            with contextlib.suppress(ConnectionResetError):
                await loop.sock_recv(connection, SMALL)
            trial = replace(trial, arrived=True)
    return trial
