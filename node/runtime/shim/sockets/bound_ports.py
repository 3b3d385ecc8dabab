"""Remembers what a pod asked to bind, so that localhost and its address can have the same port.

Both sockets are really bound to the pod's address, where the first may already have clients. They
form an SO_REUSEPORT group, whose program tells calls to localhost by their time to live. The source
address cannot tell, because the machine's own calls come from 127.0.0.1 too.
"""

import contextlib
import os
import socket
from collections.abc import Iterator
from typing import Final, Literal

from podling.aiokit.addresses import steer_by_ttl
from podling.node.runtime.shim import process_table
from podling.node.runtime.shim.sockets.duplicates import Duplicate
from podling.node.runtime.shim.sockets.pod_addresses import Address

LOCALHOST_TTL: Final = 251
"""The time to live that marks the packets of a call to a pod's localhost."""
SOCKETS_PER_PORT: Final = 64

Scope = Literal["any", "localhost", "pod"]
"""The address that a program asked for."""

_BOTH: Final = {"localhost", "pod"}


class BoundPorts:
    """The sockets that one pod has bound. It does not learn when they are closed."""

    def __init__(self) -> None:
        self._ports: dict[tuple[int, int], dict[int, Scope]] = {}
        """For each type and port, the scopes by inode, in the order of the kernel's group."""

    def scope(self, own: Duplicate) -> Scope | None:
        return self._sharing(own, own.local.port).get(own.inode)

    def bind(self, own: Duplicate, address: Address, scope: Scope) -> None:
        """Bind a socket to the pod's address. Raises OSError."""
        known = self._sharing(own, address.port) if address.port else {}
        if scope in _BOTH and {scope, *known.values()} >= _BOTH:
            with _still_open(known) as others:
                if set(known.values()) == _BOTH - {scope}:
                    _allow_sharing(own, others)
        own.bind(own.name(address))
        known[own.inode] = scope
        self._ports[own.type, own.local.port] = dict(list(known.items())[-SOCKETS_PER_PORT:])
        if own.is_udp:
            self.steer(own)

    def steer(self, own: Duplicate) -> None:
        """Divide the calls of a port on which a socket has just begun to receive."""
        known = self._sharing(own, own.local.port)
        if own.inode not in known:
            return
        known[own.inode] = known.pop(own.inode)
        if set(known.values()) >= _BOTH:
            with _still_open(known) as sockets:
                group = [known[each.inode] for each in sockets if each.is_udp or each.is_listening]
            if set(group) >= _BOTH:
                steer_by_ttl(own, LOCALHOST_TTL, group.index("localhost"), group.index("pod"))

    def _sharing(self, own: Duplicate, port: int) -> dict[int, Scope]:
        return self._ports.get((own.type, port), {})


@contextlib.contextmanager
def _still_open(known: dict[int, Scope]) -> Iterator[list[Duplicate]]:
    """Provide the sockets of `known` in its order, and remove those that are closed."""
    holders = {
        inode: (pid, number) for inode, pid, number in process_table.sockets_of_descendants()
    }
    with contextlib.ExitStack() as stack:
        found = []
        for inode in list(known):
            with contextlib.suppress(KeyError, OSError):
                own = stack.enter_context(Duplicate.of(*holders[inode]))
                if own.inode == inode:
                    found.append(own)
                    continue
            del known[inode]
        yield found


def _allow_sharing(own: Duplicate, others: list[Duplicate]) -> None:
    """Prepare a group, whose sockets must have the same family and owner."""
    if all(each.family == own.family for each in others):
        os.fchown(own.fileno(), os.fstat(others[0].fileno()).st_uid, -1)
        for each in (own, *others):
            each.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
