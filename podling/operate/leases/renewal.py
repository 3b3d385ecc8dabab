"""Renews one lease, and keeps its fence running."""

import asyncio
import contextlib
import logging
import subprocess
import sys
from functools import partial
from typing import Final

from podling.aiokit.concurrency.own_threads import in_own_thread
from podling.aiokit.concurrency.tasks import TaskSet, contain
from podling.cluster.layout import Layout
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.objects import own_volumes
from podling.kube.objects.errors import ApiError, NotFound
from podling.kube.objects.meta import Object
from podling.node import lease_files
from podling.node.lease_files import LeaseFile, Stage
from podling.operate.leases import verdicts
from podling.operate.leases.fence import stand_in
from podling.operate.leases.fence.victims import Victims
from podling.operate.leases.peers import Peers
from podling.operate.leases.verdicts import Verdict

log = logging.getLogger(__name__)

INTERVAL: Final = 0.5
RENEWALS: Final = 14
"""How often a lease is renewed within its duration, but at most once in INTERVAL."""
FAILURES: Final = (ApiError, TransportError, OSError)
FENCE: Final = "podling.operate.leases.fence.process"


class Renewal:
    """The lease of one directory, whose file must exist. Call `close` after use.

    Each attempt has a task of its own, so one that hangs delays no other.
    """

    def __init__(self, layout: Layout, folder: str, client: Client, peers: Peers) -> None:
        self._layout, self._folder, self._client, self._peers = layout, folder, client, peers
        self._node = own_volumes.node_of(folder)
        self.file = LeaseFile(layout.volumes, folder)
        self.victims = Victims(layout.data(self._node), folder)
        self.granted = self._node_seen = lease_files.now()
        """When the grantor's last renewal was asked for, or else when this object was made."""
        self._deadline = 0.0
        self._starting: asyncio.Task[None] | None = None
        self._tasks = TaskSet(f"lease/{folder}", contain)
        self._sweep: asyncio.Task[None] | None = None

    def start(self) -> None:
        self.extend(lease_files.now() + self.file.remaining())
        self._tasks.keep(self._run, name="run")

    async def close(self) -> None:
        """Stop renewing, and leave the fence running."""
        await self._tasks.close()
        self.file.close()

    @property
    def is_valid(self) -> bool:
        return self._deadline > lease_files.now()

    def extend(self, deadline: float) -> None:
        if self.file.read().stage is not Stage.HELD:
            return
        self._deadline = max(self._deadline, deadline)
        self.file.claim_as_agent(self._deadline)
        is_starting = self._starting is not None and not self._starting.done()
        is_worthwhile = self._deadline > lease_files.now() + lease_files.START_SECONDS
        if is_worthwhile and not is_starting and not self.file.fence():
            self._starting = self._tasks.spawn(self._start_fence(), name="fence")

    async def _start_fence(self) -> None:
        asker = self._peers.stand_in(self._node, self.file.read().grantor)
        places = self._layout.volumes, self._folder, self._layout.data(self._node)
        command = [sys.executable, "-I", "-m", FENCE, *map(str, places), *asker]
        await in_own_thread(
            partial(
                subprocess.call, command, stdin=subprocess.DEVNULL, cwd="/", start_new_session=True
            )
        )
        await asyncio.sleep(INTERVAL)  # It has detached itself, and is about to take its lock.

    async def read(self) -> Object | None:
        """Return the PersistentVolume as the quorum has it, or None if there is none."""
        try:
            return await self._client.get(kinds.PERSISTENT_VOLUME, self._folder.rpartition("/")[2])
        except NotFound:
            return None

    async def surrender(self) -> None:
        """Return once the containers have ended. Raises OSError."""
        try:
            if self.file.read().stage is not Stage.SURRENDERED:
                await in_own_thread(self._enter, Stage.SURRENDERED)
        finally:
            self.file.kill_fence()
            self._deadline = 0.0
        while await in_own_thread(self.victims.kill):
            pass

    def _enter(self, stage: Stage) -> None:
        with LeaseFile(self._layout.volumes, self._folder) as file:
            file.enter(stage)

    async def _run(self) -> None:
        while True:
            asked, held = lease_files.now(), self.file.read()
            interval = max(INTERVAL, held.seconds / RENEWALS)
            if stand_in.is_locked(str(self._layout.lock(self._node))):
                self._node_seen = asked
            if held.stage is Stage.HELD and asked < self._node_seen + stand_in.NODE_SECONDS:
                self._tasks.spawn(self._ask_grantor(held, asked), name="grantor")
                if self._deadline < asked + held.seconds - 2.5 * interval:
                    self._tasks.spawn(self._ask_quorum(held, asked), name="quorum")
            is_fenced = held.stage is Stage.ALONE or self.is_valid or self.file.fence()
            if not is_fenced and (self._sweep is None or self._sweep.done()):
                self._sweep = self._tasks.spawn(self._kill(), name="kill")
            await asyncio.sleep(interval)

    async def _kill(self) -> None:
        """Kill what a fence has left that was itself killed."""
        with contextlib.suppress(OSError):
            if await in_own_thread(self.victims.kill):
                log.warning("killed the pods of %s, because its lease has expired", self._folder)

    async def _ask_grantor(self, held: lease_files.Held, asked: float) -> None:
        if await self._peers.ask(held.grantor, held.term, held.seconds / 2):
            self.granted = max(self.granted, asked)
            self.extend(asked + held.seconds)

    async def _ask_quorum(self, held: lease_files.Held, asked: float) -> None:
        with contextlib.suppress(*FAILURES):
            async with asyncio.timeout(held.seconds / 2):
                volume = await self.read()
                if volume and verdicts.judge(volume, self._folder, held.term) is Verdict.STANDS:
                    await self._client.update(kinds.PERSISTENT_VOLUME, verdicts.renewed(volume))
                    self.extend(asked + held.seconds)
