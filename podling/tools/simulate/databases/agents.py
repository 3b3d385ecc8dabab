"""The agent of one simulated machine. Its caches lag, and a restart empties its memory."""

from dataclasses import replace

from msgspec import structs

from podling.kube.objects.database_roles import Cause, Phase, Standby
from podling.kube.objects.volume_lease import Lease
from podling.kube.objects.volume_state import State
from podling.operate.databases.plan import primary, standby, steps
from podling.operate.databases.plan.health import Watch
from podling.operate.databases.plan.observations import Report
from podling.operate.databases.plan.standby import Directory, PodState
from podling.operate.databases.plan.steps import Act, LeaseChange, Record, Step
from podling.operate.leases.interfaces import Silence
from podling.tools.simulate.databases.world import (
    NODES,
    Bug,
    Database,
    Held,
    Machine,
    Stored,
    World,
)


class Agent:
    def __init__(self, world: World, machine: Machine) -> None:
        self._world, self._machine = world, machine
        machine.granted, machine.began = {}, world.clock(machine)
        self._seen: Stored | None = None
        self._side: _Primary | _Standby | None = None
        self._key: object = None

    def tick(self) -> Step:
        """Take at most one step, and return it."""
        world, node = self._world, self._machine.name
        if world.has_quorum(node) and world.rng.random() < 0.4:
            self._seen = world.stored
            self._clear_away(world.stored)
        if (seen := self._seen) is None:
            return None
        own = [each for each in seen.roles.standbys if each.node == node]
        if not own and seen.owner != node:
            return None
        key = seen.record.version.epoch, [each.number for each in own]
        if self._side is None or key != self._key:
            self._key, self._side = key, (_Standby if own else _Primary)(world, self._machine)
        step = self._side.advance(seen)
        if isinstance(step, Record):
            self._record(seen, step)
        return step

    def _clear_away(self, stored: Stored) -> None:
        """Do what the kubelet, the ReplicaSet and the holder of leases do."""
        machine, own = self._machine, self._machine.database
        if own is None:
            return
        if not own.number and stored.owner == machine.name:
            own.has_pod |= stored.record.state is State.OPEN
        elif not own.number and own.epoch < stored.record.version.epoch:
            own.has_pod, machine.held = False, None
        elif own.number and own.number not in (each.number for each in stored.roles.standbys):
            own.has_pod = False

    def _record(self, seen: Stored, step: Record) -> None:
        world, machine, lease = self._world, self._machine, seen.lease
        assert step.roles is not None
        if step.lease is LeaseChange.BEGIN and step.roles.standby:
            term, grantor = f"{world.now} {machine.name}", step.roles.standby.node
            lease = Lease(format=1, term=term, grantor=grantor, seconds=steps.LEASE_SECONDS)
            machine.held = Held(lease, world.clock(machine) + lease.seconds)
        elif step.lease is LeaseChange.END:
            lease = Lease(format=1)
        elif step.lease is LeaseChange.REVOKE:
            lease = structs.replace(lease, is_revoked=True)
        record = step.record or seen.record
        owner = seen.owner if record.version == seen.record.version else machine.name
        if world.write(machine.name, Stored(owner, step.roles, record, lease, seen.version)):
            self._seen = world.stored
            if step.lease is LeaseChange.END:
                machine.held = None


class _Primary:
    def __init__(self, world: World, machine: Machine) -> None:
        self._world, self._machine = world, machine
        self._watches: dict[int, Watch] = {}
        self._confirmed: tuple[str, int] | None = None
        self._served = world.clock(machine)

    def advance(self, seen: Stored) -> Step:
        world, machine, own = self._world, self._machine, self._machine.database
        assert own is not None
        now, followers = world.clock(machine), {}
        server = world.observe(machine) if world.rng.random() < 0.9 else None
        self._served = now if own.is_running else self._served
        for each in seen.roles.standbys:
            watch = self._watches.setdefault(each.number, Watch(each.name, now))
            report = self._report(each)
            followers[each.number] = watch.judge(report, server, now, is_serving=own.is_running)
        others = (each for each in NODES if each != machine.name)
        view = primary.View(
            now=world.now,
            node=machine.name,
            roles=seen.roles,
            record=seen.record,
            members=frozenset(NODES),
            grantor=seen.lease.grantor,
            is_fenced=machine.held is not None,
            files=world.files(machine),
            server=server,
            is_running=own.is_running or own.has_pod,
            down_seconds=now - self._served,
            followers=followers,
            confirmed=self._confirmed,
            candidates=tuple(each for each in others if world.talks(machine.name, each)),
            rejection=seen.roles.problem,
            has_surrendered=machine.held is None or machine.held.is_surrendered,
            is_progress_due=world.rng.random() < 0.02,
        )
        if isinstance(step := primary.decide(view), steps.Reject):
            step = primary.decide(replace(view, rejection=step.why))
        self._carry_out(step, own)
        return step

    def _report(self, of: Standby) -> Report | None:
        other = self._world.machines[of.node]
        if not (other.has_agent and self._world.talks(self._machine.name, of.node)):
            return None
        if other.database is None or other.database.number != of.number:
            return Report()
        return Report(is_whole=other.database.is_standby, server=self._world.observe(other))

    def _carry_out(self, step: Step, own: Database) -> None:
        match step:
            case Record(lease=LeaseChange.END):
                self._confirmed = None
            case steps.Await(name):
                own.awaited, self._confirmed = name, None
            case steps.Confirm(name):
                if self._world.bug is not Bug.NO_CHECKPOINT:
                    own.obeyed = own.awaited
                self._confirmed = name, len(own.log)
            case steps.Prepare(name):
                own.slots.add(name)
            case steps.DropSlot(name):
                own.slots.discard(name)
            case Act.SHUT_DOWN:
                self._world.shut_down(self._machine)
                own.has_pod = False
            case Act.SURRENDER if held := self._machine.held:
                held.is_surrendered, held.deadline = True, 0.0


class _Standby:
    def __init__(self, world: World, machine: Machine) -> None:
        self._world, self._machine = world, machine
        self._renewal: tuple[object, float] = None, 0.0
        self._has_refused = False

    def advance(self, seen: Stored) -> Step:
        world, machine, own = self._world, self._machine, self._machine.database
        now, lease = world.clock(machine), seen.lease
        me = next(each for each in seen.roles.standbys if each.node == machine.name)
        if self._renewal[0] != (lease.term, lease.renewals):
            self._renewal = (lease.term, lease.renewals), now
        directory = self._directory(seen, me)
        own = None if directory is Directory.OTHER else own
        has_source = world.talks(machine.name, seen.owner)
        is_backed_up = own and own.is_whole and not own.is_standby
        step = standby.decide(
            standby.View(
                now=world.now,
                me=me,
                owner=seen.owner,
                roles=seen.roles,
                record=seen.record,
                lease=lease,
                silence=Silence(
                    now - machine.granted.get(lease.term, machine.began),
                    lease.term in machine.granted,
                ),
                unrenewed=now - self._renewal[1],
                has_refused=self._has_refused,
                directory=directory,
                files=world.files(machine) if own else None,
                was_queried=True,
                server=world.observe(machine) if own else None,
                pod=PodState.ACTIVE if own and own.has_pod else PodState.ABSENT,
                backup_pod=PodState.SUCCEEDED if is_backed_up else PodState.ABSENT,
                has_source=has_source,
                is_configured=not (own and has_source) or own.source == seen.owner,
                has_stopped_receiving=bool(own and not own.source),
            )
        )
        if step is Act.MAKE_DIRECTORY:
            machine.database, machine.held = Database(me.number, is_whole=False), None
        elif step is Act.REFUSE:
            self._has_refused = True
            machine.refused |= set() if world.bug is Bug.NO_REFUSAL else {lease.term}
        elif own and isinstance(step, Act):
            return self._carry_out(step, own, seen, me)
        return step

    def _directory(self, seen: Stored, me: Standby) -> Directory:
        own, epoch, last = self._machine.database, seen.record.version.epoch, seen.roles.takeovers
        if own is None or own.number not in (0, me.number):
            return Directory.OTHER
        if own.number or (seen.roles.phase is Phase.PROMOTING and own.epoch > epoch):
            return Directory.OWN
        is_former = last and (last[-1].cause, last[-1].former) == (Cause.SWITCHOVER, me.node)
        is_last = is_former and me == seen.roles.standby and own.epoch == epoch - 1
        return Directory.HANDED_OVER if is_last else Directory.OTHER

    def _carry_out(self, step: Act, own: Database, seen: Stored, me: Standby) -> Step:
        source = self._world.machines[seen.owner].database
        match step:
            case Act.START_BACKUP if source and source.is_running:
                own.log, own.timeline, own.is_whole = list(source.log), source.timeline, True
            case Act.CONFIGURE:
                own.is_standby, own.source, own.name, own.awaited = True, seen.owner, me.name, ""
            case Act.DEMOTE:
                own.number, own.is_standby, self._machine.held = me.number, True, None
            case Act.START_POD:
                own.has_pod = True
            case Act.STOP_RECEIVING:
                own.source = ""
            case Act.PROMOTE:
                former = standby.former_primary(seen.roles)
                own.slots = {former.name} if former else set()
                own.is_standby, own.timeline, own.obeyed = False, own.timeline + 1, ""
            case Act.SUCCEED:
                own.number, own.epoch = 0, seen.record.version.epoch + 1
                return standby.succeeded(seen.roles, seen.record, self._world.now)
        return step
