"""Follows the faults that `podling chaos` injects, in a process that has to carry them out.

Without faults it costs a signal handler: no timer, socket or thread.
"""

import asyncio
import contextlib
import functools
import logging
from collections.abc import Callable, Mapping
from ipaddress import ip_address, ip_network

from podling.aiokit import ids
from podling.aiokit.clock import system_wall_clock
from podling.aiokit.links import HERE, Effect, Links, Rules
from podling.cluster.layout import Layout
from podling.cluster.private_files import write_private
from podling.cluster.state import faults
from podling.cluster.state.cluster_file import member_of
from podling.cluster.state.faults import Fault

log = logging.getLogger(__name__)

REMEMBERED_LINKS = 4096


class FaultWatch:
    """The component that keeps `links` and `disk` up to date. It must be started first."""

    name = "fault-watch"

    def __init__(
        self, layout: Layout, process: str, on_change: Callable[[], None] = lambda: None
    ) -> None:
        self._on_change = on_change
        self.networks: Mapping[str, str] = {}
        """The member to which each address or pod CIDR belongs."""
        self._layout = layout
        self._process = process
        self._timer: asyncio.TimerHandle | None = None
        self._in_force: list[Fault] = []
        self.links = Links(ids.system_rng())
        self.disk: Fault | None = None
        """The fault of this member's disk."""

    async def start(self) -> None:
        self.follow()

    def follow(self) -> None:
        """Start, in a process that has no components."""
        asyncio.get_running_loop().add_signal_handler(faults.SIGNAL, self._load)
        self._load()

    async def stop(self) -> None:
        asyncio.get_running_loop().remove_signal_handler(faults.SIGNAL)
        if self._timer is not None:
            self._timer.cancel()

    def _load(self) -> None:
        content, now, member = faults.load(self._layout), system_wall_clock(), self._member
        current = [each for each in content.faults if each.is_announced and not each.is_over(now)]
        links = [each for each in current if each.kind in faults.LINK_KINDS]
        self.links.replace(_rules(links, content.networks, member) if links else None)
        disks = (each for each in current if each.kind in faults.DISK_KINDS)
        self.disk = next((each for each in disks if each.target == member), None)
        self.networks = content.networks
        self._on_change()
        if current != self._in_force:
            self._in_force = current
            log.warning("injected faults: %s", "; ".join(map(str, current)) or "none")
        if self._timer is not None:
            self._timer.cancel()
        if ends := [each.until for each in current if each.until is not None]:
            self._timer = asyncio.get_running_loop().call_later(min(ends) - now, self._load)
        if content.serial:
            with contextlib.suppress(OSError):  # The command then says who did not respond.
                write_private(self._layout.fault_receipt(self._process), str(content.serial))

    @property
    def _member(self) -> str:
        return member_of(self._process)


def _has_port(end: str) -> bool:
    return end.count(":") == 1


def _rules(links: list[Fault], networks: Mapping[str, str], here: str) -> Rules:
    owners = [
        (ip_network(network), name) for network, name in networks.items() if not _has_port(network)
    ]

    def member(end: str) -> str:
        """Return the member at one end of a link, or "" if it is outside the cluster."""
        if end == HERE:
            return here
        if _has_port(end):
            return networks.get(end, "")
        try:
            address = ip_address(end)
        except ValueError:
            return end
        return next((name for network, name in owners if address in network), "")

    @functools.lru_cache(REMEMBERED_LINKS)
    def effect(source: str, destination: str) -> Effect | None:
        ends = member(source), member(destination)
        worst = faults.effect(links, *ends) if all(ends) else None
        return None if worst is None else Effect(*worst)

    return effect
