"""A node's part in `node_handover`: it lets connections finish, and passes on its listeners."""

import asyncio
import contextlib
import logging
import os
import socket
from collections.abc import Callable, Iterable

from podling.aiokit.concurrency.loop_component import LoopComponent
from podling.aiokit.sockets import kept_listeners
from podling.aiokit.web.acceptor import has_left
from podling.cluster.layout import Layout
from podling.launcher import node_handover
from podling.node.network.firewall import PEER_NETWORK_PORT
from podling.node.network.peers.links import Links

log = logging.getLogger(__name__)

LATE_SECONDS = 3.0
"""The time for connections that began during the drain. It is short, because new clients wait."""
LAST_SECONDS = 1.0
POLL_SECONDS = 0.2


class Handover(LoopComponent):
    """The component that takes and gives the listeners. It starts before any that listens."""

    name = "handover"

    def __init__(
        self,
        layout: Layout,
        node: str,
        end_process: Callable[[], None],
        on_leaving: Iterable[Callable[[], None]] = (),
        links: Links | None = None,
    ) -> None:
        """`on_leaving` are called to have HTTP clients reconnect for their next request."""
        self._on_leaving = on_leaving
        self._links = links
        self._layout = layout
        self._node = node
        self._end_process = end_process
        super().__init__()

    async def start(self) -> None:
        with contextlib.suppress(OSError):  # Only an upgrade offers any.
            for listener in node_handover.receive(self._layout, node_handover.taking(self._node)):
                kept_listeners.keep(listener)
        await super().start()

    async def _run(self) -> None:
        with node_handover.offering(self._layout, node_handover.giving(self._node)) as server:
            server.setblocking(False)
            while True:
                client, _ = await asyncio.get_running_loop().sock_accept(server)
                with client:
                    await self._give(client)

    async def _give(self, client: socket.socket) -> None:
        early = self._connections()
        log.info("upgrading: waiting for %d connections to finish", len(early))
        await _until(lambda: not self._connections() & early, node_handover.DRAIN_SECONDS)
        if has_left(client):  # An interrupted upgrade leaves a working node.
            return
        try:
            # The proxies come first, because their connections may lead to the other listeners.
            _stop_accepting(filter(_is_of_proxy, _tcp_listeners()))
            await _until(lambda: self._connections() <= early, LATE_SECONDS)
            _stop_accepting(_tcp_listeners())
            for notify in self._on_leaving:
                notify()
            if self._links is not None:
                self._links.announce_restart()
            await _until(lambda: not self._connections(), LAST_SECONDS)
            node_handover.send(client, kept_listeners.current())
        finally:
            self._end_process()

    def _connections(self) -> set[object]:
        """Ask the kernel for the clients of all listeners, whichever component serves them."""
        served = {each.getsockname() for each in _tcp_listeners()}
        found: set[object] = set(self._links.streams() if self._links else ())
        for descriptor in map(int, os.listdir("/proc/self/fd")):
            with contextlib.suppress(OSError):  # It is not a connected socket.
                borrowed = socket.socket(fileno=descriptor)
                try:
                    own, peer = borrowed.getsockname(), borrowed.getpeername()
                finally:
                    borrowed.detach()
                if served & {own, ("0.0.0.0", *own[1:])} and own[1] != PEER_NETWORK_PORT:
                    found.add((own, peer))
        return found


def _tcp_listeners() -> list[socket.socket]:
    return [each for each in kept_listeners.current() if each.type == socket.SOCK_STREAM]


def _is_of_proxy(listener: socket.socket) -> bool:
    return bool(listener.getsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT))


def _stop_accepting(listeners: Iterable[socket.socket]) -> None:
    for listener in listeners:
        asyncio.get_running_loop().remove_reader(listener)


async def _until(is_done: Callable[[], bool], seconds: float) -> None:
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            while True:
                await asyncio.sleep(POLL_SECONDS)
                if is_done():
                    return
