"""What a machine does to itself: it rotates its certificates, and stops when it was removed.

Processes read their certificates when they start, so a rotation ends with a restart, as an upgrade
does: the pods keep running. Replicas take turns, and only while all of them serve.
"""

import asyncio
import logging

import aiohttp

from podling.admin.agent import agent_client
from podling.admin.agent.replica_monitor import ReplicaMonitor
from podling.aiokit.clock import WallClock
from podling.aiokit.tasks import OnDeath, TaskSet
from podling.cluster import certificates, credentials, membership
from podling.cluster.cluster_file import AGENT, Cluster
from podling.cluster.layout import Layout
from podling.cluster.private_files import write_private
from podling.cluster.roster import Machine
from podling.launcher import supervision

log = logging.getLogger(__name__)

INTERVAL = 2.0
REQUEST_SECONDS = 10.0
ROTATE_FROM, ROTATE_BY = 0.7, 0.9
"""Shares of a certificate's lifetime, as for upstream's kubelet."""


def is_due(age: float, me: Machine, replicas: tuple[Machine, ...], serving: set[Machine]) -> bool:
    """Whether to rotate now; `age` is the share of the lifetime that has passed. Pure."""
    if age >= ROTATE_BY or me not in replicas:
        return age >= ROTATE_FROM
    turn = ROTATE_FROM + (ROTATE_BY - ROTATE_FROM) * replicas.index(me) / len(replicas)
    return age >= turn and serving.issuperset(replicas)


class Lifecycle:
    """Component."""

    name = "lifecycle"

    def __init__(
        self,
        layout: Layout,
        cluster: Cluster,
        session: aiohttp.ClientSession,
        monitor: ReplicaMonitor,
        clock: WallClock,
        fatal: OnDeath,
    ) -> None:
        self._layout = layout
        self._cluster = cluster
        self._session = session
        self._monitor = monitor
        self._clock = clock
        self._tasks = TaskSet(self.name, fatal)

    async def start(self) -> None:
        self._tasks.spawn(self._run(), name="run")

    async def stop(self) -> None:
        await self._tasks.close()

    async def _run(self) -> None:
        monitor, uid = self._monitor, membership.entry(self._cluster).uid
        issued, expires = certificates.validity(self._layout.certificate(AGENT))
        while me := monitor.roster.find(uid):
            age = (self._clock() - issued) / (expires - issued)
            if is_due(age, me, monitor.roster.replicas, monitor.serving) and await self._renew(me):
                log.info("renewed the certificates; restarting to use them")
                await self._command("upgrade", "--certificates")
            await asyncio.sleep(INTERVAL)
        log.error("this machine was removed from the cluster; stopping it")
        await self._command("down")

    async def _renew(self, me: Machine) -> bool:
        layout = self._layout
        if me.has_replica:
            credentials.renew(layout, self._cluster, self._clock)
            return True
        names = credentials.machine_identities(me)
        requests = {name: certificates.signing_request(layout.key(name)) for name in names}
        for signer in tuple(self._monitor.serving):
            try:
                answer = await agent_client.call(
                    self._session,
                    signer,
                    "POST /v1/certificates",
                    requests,
                    answer=dict[str, str],
                    timeout=REQUEST_SECONDS,
                )
            except agent_client.AgentError as error:
                log.warning("cannot renew the certificates: %s", error)
                continue
            for name, text in answer.items():
                write_private(layout.pki / name, text, durable=True)
            return True
        return False

    async def _command(self, *arguments: str) -> None:
        """In a process that outlives this one, which it stops."""
        process = supervision.spawn(self._layout, *arguments)
        while process.poll() is None:  # noqa: ASYNC110 - the event loop would kill its own child
            await asyncio.sleep(INTERVAL)
