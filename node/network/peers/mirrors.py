"""Sockets of this machine that stand for those of a peer's pods, at the same addresses.

In loopback mode the peer's pod range is local here too, and otherwise unused. So whatever connects
to a pod of the peer (a pod, a proxy, the API server, curl) arrives at a mirror, and is refused
where that pod does not listen.
"""

import asyncio
import contextlib
import socket
from collections import OrderedDict
from collections.abc import Callable

from podling.aiokit import addresses
from podling.aiokit.relay.udp import BATCH, DATAGRAM_MAX, FLOWS_MAX
from podling.node.network.peers.frames import Address, Listener


class Mirrors:
    """Those of one link."""

    def __init__(
        self,
        on_connection: Callable[[socket.socket, Address, Address], None],
        on_datagram: Callable[[bytes, Address, Address], None],
    ) -> None:
        """Both are called with what has arrived, its source and its destination."""
        self._on_connection = on_connection
        self._on_datagram = on_datagram
        self._loop = asyncio.get_running_loop()
        self._announced: set[Listener] = set()
        self._servers: dict[Listener, socket.socket] = {}
        self._clients: OrderedDict[Listener, socket.socket] = OrderedDict()
        """UDP sockets that the peer has sent from without announcing them, in order of use."""

    def replace(self, announced: set[Listener]) -> dict[Listener, OSError]:
        """Mirror these; returns the new ones that could not be bound."""
        failed = {}
        for listener in self._servers.keys() - announced:
            self._close(self._servers.pop(listener))
        for listener in announced - self._servers.keys():
            try:
                self._servers[listener] = self._take(listener)
            except OSError as error:
                if listener not in self._announced:
                    failed[listener] = error
        self._announced = announced
        return failed

    def send(self, data: bytearray, source: Address, destination: Address) -> None:
        """Send a datagram of the peer from its own address, where replies then arrive."""
        key = (*source, "UDP")
        with contextlib.suppress(OSError):  # Datagrams may be lost.
            sender = self._servers.get(key)
            if sender is None:
                sender = self._clients[key] = self._take(key)
                if len(self._clients) > FLOWS_MAX:
                    self._close(self._clients.popitem(last=False)[1])
            sender.sendto(data, destination)

    def close(self) -> None:
        for sockets in (self._servers, self._clients):
            while sockets:
                self._close(sockets.popitem()[1])

    def _take(self, listener: Listener) -> socket.socket:
        if listener in self._clients:
            return self._clients.pop(listener)
        mirror = addresses.listen(*listener)
        self._loop.add_reader(mirror, self._read, mirror, listener)
        return mirror

    def _close(self, mirror: socket.socket) -> None:
        self._loop.remove_reader(mirror)
        mirror.close()

    def _read(self, mirror: socket.socket, listener: Listener) -> None:
        with contextlib.suppress(OSError):
            for _ in range(BATCH):
                if listener[2] == "TCP":
                    self._on_connection(*mirror.accept(), listener[:2])
                else:
                    self._on_datagram(*mirror.recvfrom(DATAGRAM_MAX), listener[:2])
