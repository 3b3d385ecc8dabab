"""A node's part in `node_handover`: it lets connections finish, and passes on its listeners."""

import asyncio
import contextlib
import logging
import os
import socket
from collections.abc import Callable, Iterable
from ipaddress import IPv4Network, ip_address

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
        services: IPv4Network,
        end_process: Callable[[], None],
        on_leaving: Iterable[Callable[[], None]] = (),
        links: Links | None = None,
    ) -> None:
        """`services` is the range of the cluster IPs. The functions in `on_leaving` are called to
        have HTTP clients reconnect for their next request.
        """
        self._services = services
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
            await self._stop_serving(early)
            node_handover.send(client, kept_listeners.current())
        finally:
            self._end_process()

    async def _stop_serving(self, given_up: set[object]) -> None:
        """Close the ways into the node from the outside in, and let requests finish in between.

        A request that has been accepted may need further connections, as when a site calls its
        database. Those must not be left waiting for the next process, or the request is cut.
        """
        _stop_accepting(filter(self._is_entrance, _tcp_listeners()))
        given_up = await self._wait_for_open_connections(given_up)

        self._send_clients_away()
        given_up = await self._wait_for_open_connections(given_up)

        _stop_accepting(filter(_is_of_proxy, _tcp_listeners()))
        await self._wait_for_open_connections(given_up)

        _stop_accepting(_tcp_listeners())
        self._send_clients_away()
        await _until(lambda: not self._connections(), LAST_SECONDS)

    def _is_entrance(self, listener: socket.socket) -> bool:
        """Return whether clients outside the cluster call it, as at a node port or an Ingress."""
        is_cluster_ip = ip_address(listener.getsockname()[0]) in self._services
        return _is_of_proxy(listener) and not is_cluster_ip

    def _send_clients_away(self) -> None:
        """Have HTTP clients and other machines take their next requests to the next process."""
        for notify in self._on_leaving:
            notify()
        if self._links is not None:
            self._links.announce_restart()

    async def _wait_for_open_connections(self, given_up: set[object]) -> set[object]:
        """Wait for all but those in `given_up`, and return all that are not worth waiting for."""
        await asyncio.sleep(POLL_SECONDS)  # Some connections are still on their way here.
        awaited = self._connections() - given_up
        if awaited:
            await _until(lambda: not self._connections() & awaited, LATE_SECONDS)
        return (given_up | awaited) & self._connections()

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
