"""Follows this machine's copy of the roster, for processes that authenticate other machines.

The machine agent keeps that file up to date, and it is available after a restart without a quorum.
A cluster on one machine has no roster, and its replicas are followed in `cluster.yaml`.
"""

import asyncio
import contextlib
from collections.abc import Callable
from dataclasses import dataclass

from podling.aiokit.concurrency.tasks import OnDeath, TaskSet
from podling.aiokit.timing.clock import next_beat
from podling.cluster.identity.credentials import MACHINE_UID
from podling.cluster.layout import Layout
from podling.cluster.machines import roster
from podling.cluster.machines.roster import Machine, MachineError
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import ClusterFileError, ReplicaEntry

INTERVAL = 0.5
SETTINGS_INTERVAL = 1.0


@dataclass(slots=True)
class Outsiders:
    """Contains the certificate group of every machine except the `members`.

    The certificates of users and of Kubernetes' own kubelets have no such group.
    """

    members: tuple[Machine, ...] = ()

    def __contains__(self, group: object) -> bool:
        is_of_machine = isinstance(group, str) and group.startswith(MACHINE_UID)
        return is_of_machine and all(group != MACHINE_UID + each.uid for each in self.members)


class RosterWatch:
    """A component that polls the roster and updates its sets in place.

    With one machine, only `replicas` and `api_servers` are filled.
    """

    name = "roster-watch"

    def __init__(self, layout: Layout, fatal: OnDeath) -> None:
        self._layout = layout
        self._tasks = TaskSet(self.name, fatal)
        self._roster: roster.Roster | None = None
        self._settings_version = 0, 0
        self.revoked_groups = Outsiders()
        """The groups whose certificates are refused."""
        self.nodes: set[tuple[str, str]] = set()
        """The name and address of each machine's node."""
        self.replicas: set[str] = set()
        """The name of each machine's replica."""
        self.api_servers: tuple[ReplicaEntry, ...] = ()
        self.addresses: set[str] = set()
        """The address of each machine."""
        self.subscribers: list[Callable[[], None]] = []
        """The callback that runs after each change."""

    async def start(self) -> None:
        """Load the roster and begin to follow it. Raises MachineError."""
        if self._layout.roster.exists():
            self._load()
            self._tasks.spawn(self._follow(), name="follow")
        else:
            self.read_settings()
            self._tasks.spawn(self._follow_settings(), name="follow")

    def read_settings(self) -> None:
        """Learn at once of the replicas that have joined or left a cluster on one machine."""
        path = self._layout.cluster_file
        try:
            status = path.stat()
            if (version := (status.st_ino, status.st_mtime_ns)) == self._settings_version:
                return
            cluster = cluster_file.load(path)
        except OSError, ClusterFileError:  # `podling status` reports it.
            return
        self._settings_version = version
        if cluster.machine is None and cluster.replicas != self.api_servers:
            self._set_replicas(cluster.replicas)

    async def _follow_settings(self) -> None:
        loop = asyncio.get_running_loop()
        while True:
            await asyncio.sleep(next_beat(loop.time(), SETTINGS_INTERVAL) - loop.time())
            self.read_settings()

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
            self.revoked_groups.members = current.machines
            self.nodes.clear()
            self.nodes.update((m.node_name, m.address) for m in current.machines if m.has_node)
            self.addresses.clear()
            self.addresses.update(m.address for m in current.machines)
            self._set_replicas(tuple(each.replica for each in current.replicas))

    def _set_replicas(self, replicas: tuple[ReplicaEntry, ...]) -> None:
        self.replicas.clear()
        self.replicas.update(each.name for each in replicas)
        self.api_servers = replicas
        for subscriber in self.subscribers:
            subscriber()
