"""The component that keeps this machine's volumes under leases, and takes over from lost ones."""

import asyncio
import contextlib
import logging
import math
from typing import Final

from podling.aiokit.concurrency.own_threads import in_own_thread
from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.system import ids
from podling.aiokit.timing.clock import WallClock
from podling.cluster.layout import Layout
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.control.informer import InformerFactory
from podling.kube.objects import meta, own_volumes, standing_orders, volume_lease, volume_state
from podling.kube.objects.meta import Object
from podling.kube.objects.standing_orders import Loss
from podling.kube.objects.volume_lease import Lease
from podling.launcher.forking import process_lock
from podling.node.lease_files import Stage
from podling.operate.leases.held import Holder
from podling.operate.leases.interfaces import Grants
from podling.operate.leases.peers import Peers
from podling.operate.leases.renewal import FAILURES
from podling.operate.standing_orders import decisions
from podling.operate.standing_orders.decisions import Group, Holding, Terms
from podling.operate.volumes.replication.store import Store

log = logging.getLogger(__name__)

INTERVAL: Final = 1.0
TRIAL_SECONDS: Final = 2.0


class OrderKeeper:
    name = "standing-orders"

    def __init__(
        self,
        layout: Layout,
        node: str,
        client: Client,
        leases: Holder,
        grants: Grants,
        peers: Peers,
        clock: WallClock,
    ) -> None:
        self._layout, self._node, self._client = layout, node, client
        self._leases, self._grants, self._peers = leases, grants, peers
        self._clock, self._rng = clock, ids.system_rng()
        self._informers = InformerFactory(client, self._rng)
        self._volumes = self._informers.informer(
            kinds.PERSISTENT_VOLUME, label_selector=standing_orders.ANNOTATION
        )
        self._changed = asyncio.Event()
        self._tasks = TaskSet(self.name)
        self._working: dict[str, asyncio.Task[None]] = {}
        """The step that is under way for each group, by the name of its first volume."""
        self._seen: dict[str, tuple[Lease, float]] = {}
        """Each lease that this machine may revoke, with the time at which it first saw that."""

    async def start(self) -> None:
        self._volumes.subscribe(lambda _: self._changed.set())
        await self._informers.start()
        self._tasks.keep(self._run, name="run")

    async def stop(self) -> None:
        await self._tasks.close()
        await self._informers.stop()

    async def _run(self) -> None:
        while True:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(INTERVAL if len(self._volumes) else None):
                    await self._changed.wait()
            self._changed.clear()
            self._working = {key: task for key, task in self._working.items() if not task.done()}
            before, self._seen = self._seen, {}
            for group in decisions.groups(self._volumes.views(self._volumes.keys())):
                wanted = decisions.terms(group, self._peers.replicas())
                if is_granted := self._is_granted(group, wanted):
                    self._note(group, before)
                is_own = volume_state.owner(group[0]) == self._node
                if (is_own or is_granted) and (key := meta.name(group[0])) not in self._working:
                    self._working[key] = self._tasks.spawn(self._step(group, wanted), name=key)

    def _is_granted(self, group: Group, wanted: Terms | None) -> bool:
        is_mine = wanted is not None and wanted.grantor == self._node
        return is_mine and all(decisions.fits(each, wanted) for each in group)

    def _note(self, group: Group, before: dict[str, tuple[Lease, float]]) -> None:
        now = asyncio.get_running_loop().time()
        for volume in group:
            lease = volume_lease.of(volume)
            known, since = before.get(meta.name(volume), (lease, now))
            is_same = (known.term, known.renewals) == (lease.term, lease.renewals)
            self._seen[meta.name(volume)] = lease, since if is_same else now

    async def _step(self, group: Group, wanted: Terms | None) -> None:
        with contextlib.suppress(*FAILURES):  # The next round repeats it.
            if volume_state.owner(group[0]) == self._node:
                await self._hold(group, wanted)
            elif wanted is not None:
                await self._watch(group, wanted)

    async def _hold(self, group: Group, wanted: Terms | None) -> None:
        node_runs = process_lock.holder(self._layout.lock(self._node)) is not None
        for volume in group:
            held = self._holding(own_volumes.folder(volume["spec"]["csi"]))
            if decisions.must_end(group, volume, wanted, held, node_runs=node_runs):
                await self._leases.end(volume)
                log.info("ended the lease of %s", meta.name(volume))
            elif wanted and node_runs and not held and not volume_lease.of(volume).term:
                await self._begin(volume, wanted)

    def _holding(self, folder: str) -> Holding | None:
        if (held := self._leases.lease_of(folder)) is None:
            return None
        is_answered = self._leases.unanswered(folder) < decisions.UNANSWERED
        return Holding(held.term, held.stage is Stage.HELD and is_answered)

    async def _begin(self, volume: Object, wanted: Terms) -> None:
        # A grantor that is down or of the last release cannot take over, so nothing is fenced.
        if not await self._peers.ask(wanted.grantor, "trial", TRIAL_SECONDS):
            return
        term = f"{standing_orders.TERM_PREFIX}{self._rng.getrandbits(96):024x}"
        lease = Lease(
            format=volume_lease.FORMAT, term=term, grantor=wanted.grantor, seconds=wanted.seconds
        )
        await self._leases.begin(standing_orders.changed(volume, is_outdated=False), lease)
        log.info("%s may take over %s from now on", wanted.grantor, meta.name(volume))

    def _quiet(self, group: Group, wanted: Terms) -> float:
        """Return for how long the group's machine has been silent, or 0 if it is not lost yet."""
        now, unchanged = asyncio.get_running_loop().time(), []
        leases = [*map(volume_lease.of, group)]
        for volume, lease in zip(group, leases, strict=True):
            known, since = self._seen.get(meta.name(volume), (lease, now))
            unchanged.append(now - since if known == lease else 0.0)
        silences = [self._grants.silence(each.term) for each in leases]
        is_lost = decisions.is_lost(wanted, silences, unchanged)
        return decisions.quiet(silences, unchanged) if is_lost else 0.0

    async def _watch(self, group: Group, wanted: Terms) -> None:
        if not self._quiet(group, wanted):
            return await self._call_outdated(group, is_outdated=False)
        ages = [await in_own_thread(Store(self._layout, meta.name(each)).age) for each in group]
        age = max(math.inf if each is None else each for each in ages)
        if not (quiet := self._quiet(group, wanted)):
            return None
        if age - quiet > standing_orders.AGE_MAX:
            return await self._call_outdated(group, is_outdated=True)
        now = self._clock()
        loss = Loss(volume_state.owner(group[0]), now, now - age, now - quiet + wanted.seconds)
        for volume in group:
            await self._grants.refuse(volume_lease.of(volume).term)
        if self._quiet(group, wanted):  # One may have been granted before its refusal.
            for volume in (each for each in group if not standing_orders.is_forfeited(each)):
                noted = standing_orders.changed(volume, loss=loss, is_outdated=False)
                await self._client.update(kinds.PERSISTENT_VOLUME, volume_lease.revoked(noted))
                log.warning("taking over %s, because %s is lost", meta.name(volume), loss.node)
        return None

    async def _call_outdated(self, group: Group, *, is_outdated: bool) -> None:
        for volume in group:
            if standing_orders.of(volume).is_outdated != is_outdated:
                noted = standing_orders.changed(volume, is_outdated=is_outdated)
                await self._client.update(kinds.PERSISTENT_VOLUME, noted)
