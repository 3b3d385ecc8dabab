"""Delays or drops the packets that firewall rules queue. Source: linux/netfilter/nfnetlink_queue.h.

netem would outlive its process, would replace the device's queueing discipline, and is missing
from many VMs' kernels.
"""

import asyncio
import contextlib
import itertools
import math
import socket
import struct
from collections.abc import Callable
from functools import partial

from podling.node.network.kernel import netlink
from podling.node.network.kernel.netlink import Message, attribute

HELD_MAX = 16384
"""The most packets that one queue holds. It drops further ones, as a router does."""
BATCH = 64
"""The most packets that are read in one iteration of the event loop."""
BUFFER_BYTES = 8 << 20

_PACKET, _VERDICT, _CONFIG = 0x300, 0x301, 0x302
_COMMAND, _PARAMETERS, _LENGTH, _MASK, _FLAGS = 1, 2, 3, 4, 5
_PACKET_HEADER, _VERDICT_HEADER, _PAYLOAD = 1, 2, 10
_BIND, _COPY_PACKET, _UNSEGMENTED = 1, 2, 4
_DROP, _ACCEPT = 0, 1
_IP_HEADER, _WHOLE = 20, 0xFFFF

#: Given a packet's source and destination, returns its delay in seconds, or infinity to drop it.
Transit = Callable[[str, str], float]


class PacketQueue:
    """One queue of IPv4 packets in the current namespace, which is served until `close`."""

    def __init__(self, number: int, transit: Transit, resend: socket.socket | None = None) -> None:
        """With `resend`, a raw socket, each packet is dropped at once and a copy is sent later.

        TCP sockets of this namespace need that, because they stop sending while two of their
        packets are queued (TCP Small Queues). Raises OSError.
        """
        self._number = number
        self._transit = transit
        self._resend = resend
        self._loop = asyncio.get_running_loop()
        self._held: dict[bytes, Callable[[], object]] = {}
        """The callback that releases each delayed packet, by packet ID in order of arrival."""
        configuration = self._message(
            _CONFIG,
            attribute(_COMMAND, struct.pack("!B3x", _BIND)),
            attribute(
                _PARAMETERS, struct.pack("!IB", _WHOLE if resend else _IP_HEADER, _COPY_PACKET)
            ),
            attribute(_LENGTH, HELD_MAX.to_bytes(4)),
            attribute(_MASK, _UNSEGMENTED.to_bytes(4)),
            attribute(_FLAGS, (0 if resend else _UNSEGMENTED).to_bytes(4)),
        )
        with contextlib.ExitStack() as undo:
            self._socket = undo.enter_context(netlink.connect(netlink.NETFILTER))
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BUFFER_BYTES)
            netlink.request(self._socket, f"read the packet queue {number}", configuration)
            undo.pop_all()
        self._loop.add_reader(self._socket, self._receive)

    def close(self) -> None:
        """Release all delayed packets at once, and close the queue."""
        for packet_id in list(self._held):
            self._release(packet_id)
        self._loop.remove_reader(self._socket)
        self._socket.close()

    def _receive(self) -> None:
        with contextlib.suppress(OSError):  # The kernel has dropped what did not fit in the buffer.
            for kind, payload in itertools.islice(netlink.pending_messages(self._socket), BATCH):
                if kind == _PACKET:
                    fields = netlink.attributes(payload[4:])
                    self._hold(fields[_PACKET_HEADER][:4], fields[_PAYLOAD])

    def _hold(self, packet_id: bytes, packet: bytes) -> None:
        destination = socket.inet_ntoa(packet[16:20])
        seconds = self._transit(socket.inet_ntoa(packet[12:16]), destination)
        if math.isinf(seconds) or len(self._held) >= HELD_MAX:
            self._send_verdict(packet_id, _DROP)
            return
        if self._resend is None:
            self._held[packet_id] = partial(self._send_verdict, packet_id, _ACCEPT)
        else:
            self._send_verdict(packet_id, _DROP)
            self._held[packet_id] = partial(self._resend.sendto, packet, (destination, 0))
        self._loop.call_later(seconds, self._release, packet_id)

    def _release(self, packet_id: bytes) -> None:
        if send := self._held.pop(packet_id, None):
            with contextlib.suppress(OSError):  # Its destination may be gone by now.
                send()

    def _send_verdict(self, packet_id: bytes, verdict: int) -> None:
        header = attribute(_VERDICT_HEADER, verdict.to_bytes(4) + packet_id)
        self._socket.send(netlink.encode(self._message(_VERDICT, header)))

    def _message(self, kind: int, *attributes: bytes) -> Message:
        return Message(kind, 0, struct.pack("!2xH", self._number) + b"".join(attributes))
