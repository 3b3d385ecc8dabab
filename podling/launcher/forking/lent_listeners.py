"""The sockets of Services and Ingresses, which the fork server lends to the nodes of a machine.

Each node gets its own socket for a frontend. They form one SO_REUSEPORT group, in which the kernel
picks the socket that `steering` has planned for a client, so no traffic passes the fork server.
"""

import contextlib
import logging
import socket
import struct
from collections.abc import Sequence
from dataclasses import replace
from ipaddress import IPv4Network
from typing import Any

from podling.aiokit import addresses
from podling.launcher.forking import steering
from podling.launcher.forking.steering import Contact, Frontend, Node, Plan

log = logging.getLogger(__name__)


class _Group:
    """The sockets of one frontend.

    The kernel numbers them in the order in which they began to listen, and renumbers them when one
    is closed. So `_sockets` has that order, and none is closed before all are. The first belongs to
    no node, and ignores the clients that nobody serves, so they try again until somebody does.
    """

    def __init__(self, frontend: Frontend, unbound: socket.socket) -> None:
        self.borrowers: set[str] = set()
        self._frontend = frontend
        self._plan = Plan()
        addresses.set_deaf(unbound, True)
        # A socket that has a program already cannot join the group of another cluster.
        addresses.steer(unbound, (), [0])
        self._unserved = addresses.listen(*frontend, shared=True, unbound=unbound)
        self._sockets: dict[str | None, socket.socket] = {None: self._unserved}

    def lend(self, node: str, unbound: socket.socket) -> socket.socket:
        if node not in self._sockets:
            self._sockets[node] = addresses.listen(*self._frontend, shared=True, unbound=unbound)
        self.borrowers.add(node)
        return self._sockets[node]

    def follow(self, plan: Plan) -> None:
        if plan == self._plan:
            return
        numbers = {node: number for number, node in enumerate(self._sockets)}
        by_source = [(network, numbers[node]) for network, node in plan.by_source]
        addresses.steer(self._unserved, by_source, [numbers[node] for node in plan.others] or [0])
        self._plan = plan

    def turn_away(self, node: str) -> None:
        """Reset the connections, or discard the datagrams, that wait in a node's socket."""
        listener = self._sockets[node]
        with contextlib.suppress(OSError):  # Nothing is left.
            for _ in range(addresses.BACKLOG + 1):
                if listener.type == socket.SOCK_DGRAM:
                    listener.recv(1)
                    continue
                with listener.accept()[0] as client:
                    client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))

    def close(self) -> None:
        for listener in self._sockets.values():
            with listener, contextlib.suppress(OSError):
                listener.shutdown(socket.SHUT_RD)  # A new child may not have closed its copy yet.


class LentListeners:
    """The groups of all frontends. One exists only while it has a borrower, so that the clients of
    a Service without endpoints are refused.
    """

    def __init__(self) -> None:
        self._groups: dict[Frontend, _Group] = {}
        self.nodes: dict[str, Node] = {}
        """A node stays here after its process has ended, because its pods may still run."""
        self._halted: set[str] = set()

    def lend(
        self, node: str, frontend: Frontend, unbound: Sequence[socket.socket]
    ) -> socket.socket:
        """Return the node's socket for a frontend. Raises OSError.

        New sockets are copies of the two in `unbound`, and so are in the node's network namespace.
        """
        first, second = unbound
        self.nodes.setdefault(node, Node())
        if frontend not in self._groups:
            self._groups[frontend] = _Group(frontend, first)
        try:
            return self._groups[frontend].lend(node, second)
        finally:
            self._steer(frontend)

    def release(self, node: str, frontend: Frontend) -> None:
        group = self._groups.get(frontend)
        if group is not None and node in group.borrowers:
            group.borrowers.remove(node)
            self._steer(frontend)
            group.turn_away(node)

    def report(self, node: str, said: dict[str, Any]) -> None:
        """Record a node's report. It has no networks until the node has learned its pod CIDR."""
        networks = tuple(map(IPv4Network, said["networks"]))
        self.nodes[node] = Node(
            networks or self.nodes.get(node, Node()).networks,
            Contact(said["contact"]),
            frozenset(map(tuple, said["internal"])),
        )
        self._steer(*self._groups)

    def set_halted(self, nodes: set[str]) -> None:
        """Record the nodes that are paused or dying, which they cannot report themselves."""
        if nodes != self._halted:
            for node in nodes - self._halted:
                self.nodes[node] = replace(self.nodes[node], contact=Contact.LOST)
            self._halted = nodes
            self._steer(*self._groups)

    def ended(self, process: str) -> None:
        """Release all sockets of a process that has exited."""
        if process in self.nodes:
            self.nodes[process] = Node(self.nodes[process].networks)
            self._halted.discard(process)
            for frontend in list(self._groups):
                self.release(process, frontend)
            self._steer(*self._groups)

    def _steer(self, *frontends: Frontend) -> None:
        away = {node: replace(self.nodes[node], contact=Contact.AWAY) for node in self._halted}
        nodes = self.nodes | away
        for frontend in frontends:
            group = self._groups[frontend]
            if not group.borrowers:
                self._groups.pop(frontend).close()
                continue
            try:
                group.follow(steering.plan(frontend, group.borrowers, nodes))
            except OSError as error:
                log.error("cannot steer the clients of %s: %s", frontend, error)
