"""Makes the kernel drop what a node's pods receive from some networks, for `podling chaos cut`.

The shim attaches a socket filter to each TCP and UDP socket of its descendants, whatever their
network namespace. Accepted sockets inherit it from their listener, and other new sockets get it at
the next scan. The filters cannot outlive the shim, because its pods do not.

Recent kernels let only root filter TCP sockets. Then nothing is filtered, not even UDP.
"""

import asyncio
import contextlib
import os
import socket
from collections.abc import Iterator, Sequence
from ipaddress import IPv4Network

from podling.aiokit import addresses
from podling.aiokit.pidfds import copy_descriptor
from podling.node.runtime.shim import process_table

SCAN_SECONDS = 0.25


def is_possible() -> bool:
    """Return whether the kernel lets this user filter TCP sockets."""
    with socket.socket() as trial:
        return addresses.drop_from(trial, [IPv4Network("127.0.0.1")])


class PodCuts:
    """Keeps the filters of this process's descendants up to date. It is idle without networks."""

    def __init__(self) -> None:
        self._networks: Sequence[IPv4Network] = ()
        self._done: set[str] = set()
        """The sockets that have the current filter, by their names in /proc."""
        self._timer: asyncio.TimerHandle | None = None

    def replace(self, networks: Sequence[IPv4Network]) -> None:
        """Drop packets from these networks only."""
        if list(networks) != list(self._networks) and is_possible():
            self._networks, self._done = networks, set()
            self._scan()

    def _scan(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        done = set()
        for name, pid, descriptor in _sockets():
            with contextlib.suppress(OSError):  # It was closed meanwhile.
                if name not in self._done:
                    self._filter(pid, descriptor)
                done.add(name)
        self._done = done
        if self._networks:
            self._timer = asyncio.get_running_loop().call_later(SCAN_SECONDS, self._scan)

    def _filter(self, pid: int, descriptor: int) -> None:
        copy = copy_descriptor(pid, descriptor)
        try:
            own = socket.socket(fileno=copy)
        except OSError:
            os.close(copy)
            raise
        with own:
            if own.family in (socket.AF_INET, socket.AF_INET6) and own.type != socket.SOCK_RAW:
                addresses.drop_from(own, self._networks)


def _sockets() -> Iterator[tuple[str, int, int]]:
    """Yield the name, a process and its descriptor for each socket of this one's descendants."""
    for pid in process_table.descendants(os.getpid()):
        with contextlib.suppress(OSError):
            for descriptor in os.listdir(f"/proc/{pid}/fd"):
                with contextlib.suppress(OSError):
                    if (name := os.readlink(f"/proc/{pid}/fd/{descriptor}")).startswith("socket:"):
                        yield name, pid, int(descriptor)
