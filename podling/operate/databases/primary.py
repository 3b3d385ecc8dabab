"""The driver on a primary's machine: it observes, lets `plan.primary` decide, and does that."""

import asyncio
import contextlib
import hashlib
import logging
import math
from typing import Final

import msgspec

from podling.aiokit.concurrency.tasks import TaskSet, contain
from podling.kube import kinds
from podling.kube.objects import database_roles, meta, own_volumes, pod_state, volume_lease
from podling.kube.objects import volume_state as state
from podling.kube.objects.database_roles import MACHINES_MIN, Phase, Roles, Standby
from podling.kube.objects.errors import Conflict
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_lease import Lease
from podling.operate.databases import records, standby_pods
from podling.operate.databases.plan import primary, steps
from podling.operate.databases.plan.health import Watch
from podling.operate.databases.plan.observations import Files, Lead, Report, Server, Source
from podling.operate.databases.plan.primary import ROOM_BYTES, View
from podling.operate.databases.plan.steps import Act, LeaseChange, Record, Step
from podling.operate.databases.records import Records
from podling.operate.databases.surroundings import Surroundings

log = logging.getLogger(__name__)

CALM, BUSY, URGENT, IDLE = 2.0, 0.5, 0.05, 10.0
"""The seconds between two looks, by how much is going on."""
PROGRESS_SECONDS: Final = 30.0
SURVEY_SECONDS: Final = 5.0
REJECTION_SECONDS: Final = (15.0, 3600.0)
"""The first and the longest time for which a node is avoided after a standby has failed there."""
UNANSWERED_SECONDS: Final = 30.0
REST_SECONDS: Final = 1.0
"""For how long a silent standby is not asked again, so that the steps without it come quickly."""
ATTEMPTS: Final = 5


class Primary:
    def __init__(self, around: Surroundings, objects: Records) -> None:
        self._around = around
        self._objects = objects
        self._folder = own_volumes.folder(objects.volume["spec"]["csi"])
        self._postgres = around.machine.postgres(self._folder)
        self._time = asyncio.get_running_loop().time
        self._tasks = TaskSet("primary", contain)
        self._watches: dict[int, Watch] = {}
        self._rests: dict[str, float] = {}
        self._digests: dict[int, str] = {}
        self._server: Server | None = None
        self._served = self._answered = self._time()
        self._progress = self._scanned = -math.inf
        self._has_unlogged_tables = self._has_surrendered = False
        self._confirmed: tuple[str, int] | None = None
        self._survey: tuple[float, tuple[str, ...]] = -math.inf, ()
        self._avoided: dict[str, tuple[float, float]] = {}
        """For each rejected node, until when it is avoided, and for how long."""
        self._rejection = ""
        self._size = 0

    async def close(self) -> None:
        await self._tasks.close()

    async def suspend(self) -> None:
        """Rule out a failover, because this agent is about to stop and would renew no lease."""
        await self._objects.refresh()
        roles = database_roles.of(self._objects.volume)
        if roles and roles.current and roles.phase is Phase.SERVING:
            dropped = primary.dropped(roles, self._around.clock())
            await self._record(self._objects.volume, Record(dropped, lease=LeaseChange.END))

    async def advance(self, roles: Roles, *, is_leaving: bool) -> float:
        """Take one step, and return the seconds until the next one is due."""
        volume = self._objects.volume
        view = await self._observe(volume, roles, is_leaving=is_leaving)
        if (step := primary.decide(view)) is not None:
            if step not in (Act.SURVEY, Act.SHUT_DOWN):
                log.info("%s: %s", meta.name(volume), steps.describe(step))
            return await self._carry_out(volume, step, view)
        if view.is_progress_due:
            self._progress = self._time()
        if view.files and view.server and view.server.awaited != view.files.awaited:
            await self._postgres.reload()  # The signal after the last change may have been lost.
        if roles.phase is not Phase.SERVING:
            return URGENT if roles.phase is Phase.HANDING_OVER else CALM
        await self._objects.tidy(roles)
        if not roles.standbys:
            return IDLE if roles.obstacle or view.down_seconds > IDLE else CALM
        is_calm = all(each.is_following for each in view.followers.values()) and roles.current
        return CALM if is_calm or view.down_seconds > IDLE else BUSY

    async def _observe(self, volume: Object, roles: Roles, *, is_leaving: bool) -> View:
        around, record = self._around, state.of(volume)
        assert record is not None
        pods = [
            e for e in self._objects.application_pods() if pod_state.node_name(e) == around.node
        ]
        self._postgres.container = standby_pods.running_container(pods[0]) if pods else ""
        files = await self._postgres.files()
        is_serving = bool(files and files.is_serving and self._postgres.container)
        source = await self._source(pods[0], files) if files and is_serving else None
        asked = [self._lead(roles, each, source, pods) for each in roles.standbys]
        reports = dict(zip(roles.standbys, await asyncio.gather(*asked), strict=True))
        is_wanted, obstacle = database_roles.is_wanted(self._objects.claim), self._obstacle(pods)
        is_needed = (is_wanted and not obstacle) or bool(files and files.is_prepared)
        self._server = await self._postgres.observe() if is_serving and is_needed else None
        now = self._time()
        self._served = now if is_serving else self._served
        self._answered = now if self._server or not is_serving else self._answered
        self._watches = {
            each.number: self._watches.get(each.number) or Watch(each.name, now) for each in reports
        }
        is_evicted = any(state.FINALIZER in meta.finalizers(each) for each in pods)
        is_urgent = is_evicted or is_leaving or bool(record.request)
        if files and roles.standbys and (is_urgent or now > self._scanned + PROGRESS_SECONDS):
            self._has_unlogged_tables = await self._postgres.has_unlogged_tables()
            self._scanned = now
        is_handing_over = roles.phase is Phase.HANDING_OVER
        self._has_surrendered &= is_handing_over
        return View(
            now=around.clock(),
            node=around.node,
            roles=roles,
            record=record,
            members=around.peers.members(),
            is_wanted=is_wanted,
            obstacle=obstacle or self._why_unusable(roles, pods, files),
            grantor=volume_lease.of(volume).grantor,
            is_fenced=around.leases.holds(self._folder),
            files=files,
            server=self._server,
            is_running=not is_handing_over or await around.machine.has_processes(self._folder),
            down_seconds=now - self._served,
            free=around.machine.free(),
            has_unlogged_tables=self._has_unlogged_tables,
            followers={
                each.number: self._watches[each.number].judge(
                    report, self._server, now, is_serving=is_serving
                )
                for each, report in reports.items()
            },
            confirmed=self._confirmed,
            candidates=self._survey[1] if now < self._survey[0] + SURVEY_SECONDS else None,
            rejection=self._rejection,
            is_evicted=is_evicted,
            is_leaving=is_leaving,
            has_surrendered=self._has_surrendered,
            is_progress_due=now > self._progress + PROGRESS_SECONDS,
        )

    def _obstacle(self, pods: list[Object]) -> str:
        peers = self._around.peers
        if peers.count_replicas() < MACHINES_MIN:
            return f"the cluster has fewer than {MACHINES_MIN} machines with replicas"
        if len(peers.with_replicas()) < 2:
            return "no other machine has both a replica and a node"
        return standby_pods.obstacle(pods)

    def _why_unusable(self, roles: Roles, pods: list[Object], files: Files | None) -> str:
        """A server that has a standby may only be too busy to answer, so it is not judged."""
        if roles.standbys or not pods or not pod_state.is_ready(pods[0]):
            return ""
        if files is None:
            return "its volume has no data directory of PostgreSQL"
        is_mute = self._time() > self._answered + UNANSWERED_SECONDS
        return f"it cannot be queried ({self._postgres.error})" if is_mute else ""

    async def _source(self, pod: Object, files: Files) -> Source | None:
        if not (files.is_prepared and standby_pods.address(pod)):
            return None
        written_by = await self._around.machine.written_by(self._folder)
        shared = await self._postgres.shared_files()
        return Source(standby_pods.address(pod), files.port, shared, written_by)

    async def _lead(
        self, roles: Roles, standby: Standby, source: Source | None, pods: list[Object]
    ) -> Report | None:
        digest = hashlib.sha256(msgspec.msgpack.encode(source)).hexdigest() if source else ""
        if roles.phase is Phase.PROMOTING or self._time() < self._rests.get(standby.node, 0.0):
            return None
        server = self._server
        is_settled = source and server and not server.needs_restart and pod_state.is_ready(pods[0])
        is_calm = server and standby == roles.current and standby.name in server.streams
        lead = Lead(
            meta.name(self._objects.volume),
            roles.generation,
            standby.number,
            digest,
            source if self._digests.get(standby.number) != digest else None,
            self._size,
            standby_pods.owner_of(pods[0]).get("uid", "") if is_settled else "",
            asks_server=not (is_calm and source)
            or self._time() > self._progress + PROGRESS_SECONDS,
        )
        asked = self._time()
        report = await self._around.peers.lead(standby.node, lead)
        if report is None and self._time() > asked + REST_SECONDS:
            self._rests[standby.node] = self._time() + REST_SECONDS
        self._digests[standby.number] = report.digest if report else ""
        return report

    async def _carry_out(self, volume: Object, step: Step, view: View) -> float:
        match step:
            case Record():
                await self._record(volume, step)
                self._progress = self._time() if view.is_progress_due else self._progress
            case steps.Await(name):
                self._forget_confirmation()
                await self._postgres.wait_for(name)
            case steps.Confirm(name):
                if not self._tasks:  # Commits must not wait for this if the standby is lost.
                    self._tasks.spawn(self._confirm(name), name="confirm")
                return BUSY
            case steps.Prepare(name):
                self._size = await self._postgres.prepare(name, self._around.new_id())
                self._rejection = ""
            case steps.DropSlot(name):
                await self._postgres.drop_slot(name)
                return URGENT
            case steps.Reject(node, why):
                first, longest = REJECTION_SECONDS
                seconds = min(self._avoided.get(node, (0.0, 0.0))[1] * 4 or first, longest)
                self._avoided[node] = self._time() + seconds, seconds
                self._rejection, self._survey = why, (-math.inf, ())
            case Act():
                return await self._act(step, view.roles)
        return 0.0

    async def _act(self, step: Act, roles: Roles) -> float:
        match step:
            case Act.SURVEY:
                self._survey = self._time(), await self._candidates(roles)
            case Act.WITHDRAW:
                await self._postgres.withdraw()
            case Act.SHUT_DOWN:
                for pod in filter(pod_state.is_active, await self._objects.fresh_pods()):
                    if not database_roles.is_standby(pod):
                        await self._objects.delete_pod(pod)
                return URGENT
            case Act.SURRENDER:
                await self._around.leases.surrender(self._folder)
                self._has_surrendered = True
        return 0.0

    async def _record(self, observed: Object, step: Record) -> None:
        """A lost standby takes seconds to observe, in which the quorum renews the lease often."""
        for _ in range(ATTEMPTS):
            if not records.agree(observed, self._objects.volume):
                return
            with contextlib.suppress(Conflict):
                await self._write(self._objects.volume, step)
                return
            await self._objects.refresh()

    async def _write(self, volume: Object, step: Record) -> None:
        changed, leases = records.changed_by(volume, step), self._around.leases
        if step.roles is None:
            await self._objects.tidy(None)
        if step.lease is LeaseChange.BEGIN:
            assert step.roles is not None and step.roles.standby is not None
            lease = Lease(
                format=volume_lease.FORMAT,
                term=self._around.new_id(),
                grantor=step.roles.standby.node,
                seconds=steps.LEASE_SECONDS,
            )
            self._avoided, self._rejection = {}, ""
            self._objects.note(await leases.begin(changed, lease))
        elif step.lease is LeaseChange.END:
            self._forget_confirmation()
            self._objects.note(await leases.end(changed))
        else:
            await self._objects.update(changed)

    def _forget_confirmation(self) -> None:
        self._tasks.cancel()
        self._confirmed = None

    async def _confirm(self, name: str) -> None:
        try:
            self._confirmed = name, await self._postgres.confirm()
        except OSError as error:
            log.warning("%s: no checkpoint: %s", meta.name(self._objects.volume), error)
        else:
            self._objects.changed.set()

    async def _candidates(self, roles: Roles) -> tuple[str, ...]:
        peers, now = self._around.peers, self._time()
        others = [each for each in peers.with_replicas() if each != self._around.node]
        free = dict(zip(others, await asyncio.gather(*map(peers.free, others)), strict=True))
        # A controller of the last release would take the first standby's pod for a stray one.
        if not roles.numbers and (silent := [each for each in others if free[each] is None]):
            self._rejection = f"{silent[0]} does not answer, or runs an older release"
            return ()
        nodes = (await self._objects.client.list(kinds.NODE)).items
        open_nodes = {meta.name(each) for each in nodes if not each["spec"].get("unschedulable")}
        fitting = [
            e for e in others if e in open_nodes and (free[e] or 0) > self._size + ROOM_BYTES
        ]
        if not fitting:
            self._rejection = "no other machine is up and uncordoned, and has room for a standby"
        ready = [each for each in fitting if self._avoided.get(each, (now,))[0] <= now]
        return tuple(sorted(ready, key=lambda node: (node in self._avoided, -(free[node] or 0))))
