"""Tracks the cluster's replicas and which of them are serving.

One request determines both: a linearizable read of the roster, which fails without a quorum.
"""

import asyncio
import contextlib
import logging
from http import HTTPStatus

import aiohttp

from podling.aiokit.concurrency.tasks import OnDeath, TaskSet
from podling.cluster.layout import Layout
from podling.cluster.machines import roster
from podling.cluster.machines.machine_messages import Hello
from podling.cluster.machines.roster import Machine, Roster
from podling.cluster.network.addresses import API_PORT
from podling.kube.replicas.choice import Pace, Server
from podling.kube.replicas.finder import ReplicaFinder
from podling.operate.machines import agent_client

log = logging.getLogger(__name__)

INTERVAL = 1.0
TIMEOUT = 3.0
"""Timeout of a probe in seconds. It is longer than a Raft election."""
PACE = Pace(quiet=2 * INTERVAL, patience=0.75, tolerance=2.0)


class ReplicaMonitor:
    """The component that probes the replicas and keeps this machine's copy of the roster up to
    date.
    """

    name = "replica-monitor"

    def __init__(
        self,
        layout: Layout,
        uid: str,
        session: aiohttp.ClientSession,
        fatal: OnDeath,
        *,
        has_stores: bool = True,
    ) -> None:
        """`uid` is the UID of this machine. `has_stores` is false with an external etcd."""
        self._uid = uid
        self._has_stores = has_stores
        self._layout = layout
        self._session = session
        self._tasks = TaskSet(self.name, fatal)
        self._resource_version = 0
        self.roster = roster.load(layout)
        self.needs_repair = False
        """Whether the stored roster lacks a join or a removal that this machine has seen."""
        self.serving: set[Machine] = set()
        self.finder = ReplicaFinder(self._replicas(), PACE, self._serves)

    async def start(self) -> None:
        self._tasks.spawn(self._check_all(), name="check")

    async def stop(self) -> None:
        await self._tasks.close()
        await self.finder.close()

    def merged(self, stored: Roster) -> Roster:
        return self.roster.merged(stored, has_stores=self._has_stores)

    def update(self, stored: Roster, resource_version: str) -> None:
        """Adopt a roster that was read or written, unless a newer one is already known."""
        if int(resource_version) > self._resource_version:
            self._resource_version = int(resource_version)
            current = self.merged(stored)
            self.needs_repair = current != stored
            if current != self.roster:
                self.roster = current
                roster.save(current, self._layout)
                self.serving &= set(current.replicas)
                self.finder.set_replicas(self._replicas())

    def _replicas(self) -> list[Server]:
        own = next((each.address for each in self.roster.machines if each.uid == self._uid), "")
        replicas = roster.nearest_first((each.replica for each in self.roster.replicas), own)
        return [(each.address, each.api_port) for each in replicas]

    async def _check_all(self) -> None:
        while True:
            for server in self.finder.choice.replicas:
                self.finder.check(server)
            await asyncio.sleep(INTERVAL)

    async def _serves(self, server: Server) -> bool:
        machine = next((each for each in self.roster.replicas if each.address == server[0]), None)
        if machine is None:
            return False
        serves = await self._probe(machine)
        if machine in self.roster.replicas and serves != (machine in self.serving):
            log.info("%s %s", machine.replica.name, "serves" if serves else "does not serve")
            self.serving ^= {machine}
        return serves

    async def _probe(self, machine: Machine) -> bool:
        url = f"https://{machine.address}:{API_PORT}{roster.PATH}"
        with contextlib.suppress(aiohttp.ClientError, OSError, ValueError):
            async with self._session.get(url, timeout=aiohttp.ClientTimeout(TIMEOUT)) as response:
                if response.status == HTTPStatus.UNAUTHORIZED:
                    await self._check_removed(machine)
                response.raise_for_status()
                config_map = await response.json()
            current = Roster.of(config_map)
            # Check the cluster ID, because a cluster restored from our backup has the same CA.
            if current.cluster_id == self.roster.cluster_id:
                self.update(current, config_map["metadata"]["resourceVersion"])
                return True
        return False

    async def _check_removed(self, replica: Machine) -> None:
        """Ask a replica's agent whether this machine was removed, since it then cannot read the
        roster.
        """
        hello = await agent_client.call(
            self._session, replica, "GET /v1/hello", answer=Hello, timeout=TIMEOUT
        )
        if hello.removed_from == self.roster.cluster_id:
            self.roster = self.roster.revoking(self._uid)
            roster.save(self.roster, self._layout)
