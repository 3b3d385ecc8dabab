"""Rotates this machine's certificates, and stops the machine once it is removed from the cluster.

Processes read their certificates at startup, so a rotation ends with a restart, as an upgrade does.
The pods keep running. Replicas restart one at a time, and only while all of them are serving.
"""

import asyncio
import logging

import aiohttp

from podling.aiokit.concurrency.loop_component import LoopComponent
from podling.aiokit.concurrency.tasks import OnDeath
from podling.aiokit.timing.clock import WallClock
from podling.cluster.identity import certificates, credentials
from podling.cluster.layout import Layout
from podling.cluster.machines import membership
from podling.cluster.machines.roster import Machine
from podling.cluster.private_files import write_private
from podling.cluster.state.cluster_file import AGENT, Cluster
from podling.launcher import supervision
from podling.operate.agent.replica_monitor import ReplicaMonitor
from podling.operate.machines import agent_client

log = logging.getLogger(__name__)

INTERVAL = 2.0
REQUEST_SECONDS = 10.0
WRONG_CLOCK_SECONDS = 30.0
ROTATE_FROM, ROTATE_BY = 0.7, 0.9
"""The fractions of a certificate's lifetime between which it is rotated, as in upstream's
kubelet.
"""


def is_due(age: float, me: Machine, replicas: tuple[Machine, ...], serving: set[Machine]) -> bool:
    """Return whether to rotate certificates now. `age` is the elapsed fraction of their
    lifetime.
    """
    if age >= ROTATE_BY or me not in replicas:
        return age >= ROTATE_FROM
    turn = ROTATE_FROM + (ROTATE_BY - ROTATE_FROM) * replicas.index(me) / len(replicas)
    return age >= turn and serving.issuperset(replicas)


class Lifecycle(LoopComponent):
    """The component that rotates this machine's certificates and stops it after its removal."""

    name = "lifecycle"
    restarts = False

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
        super().__init__(fatal)

    async def _run(self) -> None:
        monitor, uid = self._monitor, membership.entry(self._cluster).uid
        expires = self._expiry_on_disk()
        while me := monitor.roster.find(uid):
            age = self._age(expires)
            if is_due(age, me, monitor.roster.replicas, monitor.serving) and await self._renew(me):
                if self._age(self._expiry_on_disk()) >= ROTATE_FROM:
                    log.warning("even new certificates seem old, so this machine's clock is ahead")
                    await asyncio.sleep(WRONG_CLOCK_SECONDS)
                    continue
                log.info("renewed the certificates; restarting to use them")
                await self._command("upgrade", "--certificates")
            await asyncio.sleep(INTERVAL)
        log.error("this machine was removed from the cluster; stopping it")
        await self._command("down")

    def _expiry_on_disk(self) -> float:
        return certificates.validity(self._layout.certificate(AGENT))[1]

    def _age(self, expires: float) -> float:
        """Return the elapsed fraction of the lifetime. A certificate begins with its CA's."""
        return 1 - (expires - self._clock()) / credentials.MACHINE_LIFETIME.total_seconds()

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
        """Run a `podling` command in a separate process, which outlives this one because it stops
        it.
        """
        process = supervision.spawn(self._layout, *arguments)
        while process.poll() is None:  # noqa: ASYNC110 - the event loop would kill its own child
            await asyncio.sleep(INTERVAL)
