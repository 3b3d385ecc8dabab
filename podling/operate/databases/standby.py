"""The driver on a standby's machine: it observes, lets `plan.standby` decide, and does that."""

import asyncio
import contextlib
import logging
from typing import Final

from podling.kube import kinds
from podling.kube.objects import database_roles, meta, own_volumes, pod_state, volume_lease, volumes
from podling.kube.objects import volume_state as state
from podling.kube.objects.database_roles import STANDBY_POD, Cause, Phase, Roles, Stage, StandbyMark
from podling.kube.objects.errors import Forbidden, Invalid, NotFound
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_state import Mark, VolumeRecord
from podling.operate.databases import configuration, postgres, records, standby_pods, succession
from podling.operate.databases.plan import standby, steps
from podling.operate.databases.plan.observations import Lead, Report, Server, Source
from podling.operate.databases.plan.primary import ROOM_BYTES
from podling.operate.databases.plan.standby import Directory, PodState, View
from podling.operate.databases.plan.steps import Act, Record, Step
from podling.operate.databases.records import Records
from podling.operate.databases.surroundings import Surroundings

log = logging.getLogger(__name__)

CALM, URGENT = 1.0, 0.1
STALL_SECONDS: Final = 4.0
"""An agent that wakes this late may have missed renewals, so it counts the silence anew."""
ANSWER_SECONDS: Final = 1.5


class Standby:
    def __init__(self, around: Surroundings, objects: Records, number: int) -> None:
        self._around = around
        self._objects = objects
        self.number = number
        owners = own_volumes.folder(objects.volume["spec"]["csi"])
        self._folder = own_volumes.folder_on(around.node, owners)
        self._postgres = around.machine.postgres(self._folder)
        self._time = asyncio.get_running_loop().time
        self._lead = Lead("", 0, number, "")
        self._source: tuple[str, Source] | None = None
        self._applied = self._refused = self._failure = ""
        self._slots: tuple[str, ...] = ()
        self._report: Report | None = None
        self._answer: tuple[Server | None] | None = None
        self._renewal: tuple[object, float] = None, 0.0
        self._used = self._ended = self._time()
        self._needs_restart = self._has_stopped_receiving = False

    async def close(self) -> None:
        """There is nothing to end."""

    async def answer(self, lead: Lead) -> Report:
        """Take in the primary's message, and report on this standby. Raises OSError."""
        if self._report is None:
            raise OSError("its standby has not been examined yet")
        if lead.source or lead.template != self._lead.template:
            self._objects.changed.set()
        self._lead = lead
        self._source = (lead.digest, lead.source) if lead.source else self._source
        server = None
        if lead.asks_server:
            with contextlib.suppress(TimeoutError):
                server = await asyncio.wait_for(self._postgres.observe(), ANSWER_SECONDS)
            self._slots = tuple(server.slots) if server else ()
            self._needs_restart = bool(server and server.needs_restart and lead.template)
        if server and not server.is_standby and not self._has_stopped_receiving:
            self._failure = "its directory no longer has the standby's files"
        old = self._report
        digest = self._source[0] if self._source else ""
        return Report(digest, old.is_whole, server, old.is_cordoned, old.is_leaving, old.failure)

    async def advance(self, roles: Roles, *, is_leaving: bool) -> float:
        """Take one step, and return the seconds until the next one is due."""
        volume = self._objects.volume
        try:
            view = await self._observe(volume, roles, is_leaving=is_leaving)
            self._answer = None
            if (step := standby.decide(view)) is not None:
                if step is not Act.QUERY:
                    log.info("%s: %s", meta.name(volume), steps.describe(step))
                return await self._carry_out(volume, step, view)
        finally:
            self._ended = self._time()
        left = view.lease.seconds * volume_lease.CLOCK_MARGIN - view.silence.seconds
        if roles.phase is Phase.PROMOTING:
            return URGENT
        return min(left, CALM) if left > 0 else CALM

    async def _observe(self, volume: Object, roles: Roles, *, is_leaving: bool) -> View:
        around, record, lease = self._around, state.of(volume), volume_lease.of(volume)
        assert record is not None
        me = next(each for each in roles.standbys if each.number == self.number)
        now, renewal = self._time(), (lease.term, lease.renewals)
        is_late = now > self._ended + STALL_SECONDS and roles.phase is not Phase.PROMOTING
        if renewal != self._renewal[0] or is_late:
            self._renewal = renewal, now
        pod, backup_pod = self._pods()
        self._postgres.container = standby_pods.running_container(pod or {})
        directory = self._directory(roles, record)
        files = None if directory is Directory.OTHER else await self._postgres.files()
        is_cordoned = bool(self._objects.node["spec"].get("unschedulable"))
        has_pod = PodState.ACTIVE in map(standby_pods.state, (pod, backup_pod))
        is_leaving = is_leaving or (is_cordoned and not has_pod)
        is_whole = bool(files and files.is_standby)
        failure = self._failure or standby_pods.failure(backup_pod or {})
        if (
            me.stage is not Stage.BUILDING
            and directory is not Directory.HANDED_OVER
            and not is_whole
        ):
            failure = "its directory no longer has the standby's files"
        self._report = Report("", is_whole, None, is_cordoned, is_leaving, failure)
        is_used = bool(self._objects.claim and self._objects.application_pods())
        self._used = now if is_used else self._used
        template = self._lead.template
        is_outdated = pod is not None and template not in ("", standby_pods.template_of(pod))
        return View(
            now=around.clock(),
            me=me,
            owner=state.owner(volume),
            roles=roles,
            record=record,
            lease=lease,
            is_owner_a_member=state.owner(volume) in around.peers.members(),
            silence=around.grants.silence(lease.term),
            unrenewed=now - self._renewal[1],
            has_refused=self._refused == lease.term,
            directory=directory,
            files=files,
            was_queried=self._answer is not None,
            server=self._answer[0] if self._answer else None,
            pod=standby_pods.state(pod),
            backup_pod=standby_pods.state(backup_pod),
            is_pod_outdated=(is_outdated or self._needs_restart) and roles.phase is Phase.SERVING,
            unused=0.0 if is_used else max(now - self._used, 1e-3),
            is_leaving=is_leaving,
            has_source=self._source is not None and not self._failure,
            is_configured=self._source is None or self._source[0] == self._applied,
            has_stopped_receiving=self._has_stopped_receiving,
            slots=self._slots,
        )

    def _pods(self) -> tuple[Object | None, Object | None]:
        """Return the pod of the server, and that of its base backup."""
        found: dict[bool, Object] = {}
        for pod in self._objects.standby_pods():
            is_here = pod_state.node_name(pod) == self._around.node
            if is_here and meta.labels(pod)[STANDBY_POD] == str(self.number):
                found[pod["spec"].get("restartPolicy") == "Never"] = pod
        return found.get(False), found.get(True)

    def _mark(self, record: VolumeRecord) -> Mark:
        return StandbyMark(record.cluster, record.identity, self.number).mark

    def _directory(self, roles: Roles, record: VolumeRecord) -> Directory:
        mark = self._around.machine.mark(self._folder)
        if mark is None or mark.identity != record.identity:
            is_own = mark is not None and mark.identity == self._mark(record).identity
            return Directory.OWN if is_own else Directory.OTHER
        if roles.phase is Phase.PROMOTING and mark.version.epoch > record.version.epoch:
            return Directory.OWN
        last = roles.takeovers[-1] if roles.takeovers else None
        is_former = last and (last.cause, last.former) == (Cause.SWITCHOVER, self._around.node)
        is_named = roles.standby is not None and roles.standby.number == self.number
        is_last = mark.version.epoch == record.version.epoch - 1
        return Directory.HANDED_OVER if is_former and is_named and is_last else Directory.OTHER

    async def _carry_out(self, volume: Object, step: Step, view: View) -> float:
        around, objects = self._around, self._objects
        match step:
            case Record():
                await objects.update(records.changed_by(volume, step))
            case steps.DropSlot(name):
                self._slots = ()
                await self._postgres.drop_slot(name)
            case Act.DEMOTE | Act.MAKE_DIRECTORY | Act.CONFIGURE:
                await self._change_directory(step, view)
            case Act.QUERY:
                self._answer = (await self._postgres.observe(),)
            case Act.REFUSE:
                await around.grants.refuse(view.lease.term)
                self._refused = view.lease.term
            case Act.STOP_RECEIVING:
                await self._postgres.stop_receiving()
                self._has_stopped_receiving = True
            case Act.PROMOTE:
                if former := standby.former_primary(view.roles):
                    await self._postgres.create_slot(former.name)
                await self._postgres.promote()
            case Act.SUCCEED:
                await self._succeed(volume, view)
            case _:
                await self._change_pods(step, view)
                return CALM  # The cache's update comes sooner.
        return 0.0

    async def _change_directory(self, step: Step, view: View) -> None:
        machine, leases, mark = self._around.machine, self._around.leases, self._mark(view.record)
        if step is Act.DEMOTE:
            await self._postgres.demote()
            await leases.forget(self._folder)
            await machine.set_mark(self._folder, mark)
            return
        assert self._source is not None
        digest, source = self._source
        if step is Act.CONFIGURE:
            await self._postgres.follow(view.me.name, source)
            self._applied = digest
        elif machine.free() < self._lead.size + ROOM_BYTES:
            self._failure = "its disk has no room for the database"
        else:
            await leases.forget(self._folder)
            await machine.make_directory(self._folder, mark, source.written_by)

    async def _change_pods(self, step: Step, view: View) -> None:
        objects, (pod, backup_pod) = self._objects, self._pods()
        claim, primaries = objects.claim, objects.application_pods()
        if step is Act.DELETE_POD and pod:
            self._needs_restart = False
            await objects.delete_pod(pod)
        elif step is Act.DELETE_BACKUP_POD and backup_pod:
            with contextlib.suppress(NotFound):
                await objects.client.delete(kinds.SECRET, meta.name(backup_pod), objects.namespace)
            await objects.delete_pod(backup_pod)
        elif step in (Act.START_POD, Act.START_BACKUP) and claim and primaries:
            await objects.create(kinds.NETWORK_POLICY, standby_pods.network_policy(claim))
            made = standby_pods.server_pod(primaries[0], claim, view.me)
            try:
                if step is Act.START_BACKUP and self._source:
                    source = self._source[1]
                    text = postgres.unpacked(source.files).get(configuration.PASSWORD, b"")
                    password = configuration.password_of(text)
                    secret = standby_pods.password_secret(claim, view.me, password)
                    await objects.create(kinds.SECRET, secret)
                    made = standby_pods.backup_pod(primaries[0], claim, view.me, source)
                await objects.create(kinds.POD, made)
            except (Forbidden, Invalid) as error:
                if view.me == view.roles.standby:
                    raise
                self._failure = f"its pod is refused: {error}"

    async def _succeed(self, volume: Object, view: View) -> None:
        objects, node = self._objects, self._around.node
        async with asyncio.timeout(3 * records.REQUEST_SECONDS):
            await succession.lead_application(objects, view.roles)
        step = standby.succeeded(view.roles, view.record, view.now)
        assert step.record is not None
        await self._around.leases.forget(self._folder)
        mark = Mark(step.record.identity, step.record.version)
        await self._around.machine.set_mark(self._folder, mark)
        notes: dict[str, str | None] = {database_roles.STATUS: None}
        if volumes.SELECTED_NODE in meta.annotations(objects.claim):
            notes[volumes.SELECTED_NODE] = node
        await objects.annotate_claim(notes)
        hostname = meta.labels(objects.node).get(own_volumes.HOSTNAME, node)
        await objects.update(
            own_volumes.relocated(records.changed_by(volume, step), node, hostname)
        )
