"""Follows this machine's copy of the roster, for the processes that authenticate other machines.

The agent keeps that file up to date. It also holds after a restart without a quorum.
"""

import asyncio
import contextlib
from collections.abc import Callable

from podling.aiokit.tasks import OnDeath, TaskSet
from podling.cluster import roster
from podling.cluster.credentials import MACHINE_UID
from podling.cluster.layout import Layout
from podling.cluster.roster import MachineError

INTERVAL = 0.5


class RosterWatch:
    """Component; it stays empty in a cluster of one machine. Its sets are updated in place."""

    name = "roster-watch"

    def __init__(self, layout: Layout, fatal: OnDeath) -> None:
        self._layout = layout
        self._tasks = TaskSet(self.name, fatal)
        self._roster: roster.Roster | None = None
        self.revoked_groups: set[str] = set()
        """Every certificate of a removed machine has one of these."""
        self.nodes: set[tuple[str, str]] = set()
        """Name and address of each machine's node."""
        self.replicas: set[str] = set()
        """The name of each machine's replica."""
        self.subscribers: list[Callable[[], None]] = []
        """Called after each change."""

    async def start(self) -> None:
        """Raises MachineError."""
        if self._layout.roster.exists():
            self._load()
            self._tasks.spawn(self._follow(), name="follow")

    async def stop(self) -> None:
        await self._tasks.close()

    async def _follow(self) -> None:
        while True:
            await asyncio.sleep(INTERVAL)
            with contextlib.suppress(MachineError):  # `podling status` reports it.
                self._load()

    def _load(self) -> None:
        current = roster.load(self._layout)
        if current != self._roster:
            self._roster = current
            self.revoked_groups.update(MACHINE_UID + uid for uid in current.revoked)
            self.nodes.clear()
            self.nodes.update((m.node_name, m.address) for m in current.machines if m.has_node)
            self.replicas.clear()
            self.replicas.update(m.replica.name for m in current.replicas)
            for subscriber in self.subscribers:
                subscriber()
