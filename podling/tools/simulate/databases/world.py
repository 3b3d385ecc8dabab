"""Three machines with a store, leases, and a model of PostgreSQL whose log is a list of commits."""

import enum
import itertools
from dataclasses import dataclass, field, replace
from random import Random
from typing import Final

from podling.kube.objects.database_roles import Roles
from podling.kube.objects.volume_lease import Lease
from podling.kube.objects.volume_state import State, VolumeRecord
from podling.operate.databases.plan.observations import Control, Files, Server, Stream

TICK: Final = 0.25
NODES: Final = ("a", "b", "c")
SYSTEM: Final = "1"


class Bug(enum.StrEnum):
    """Each breaks one of the rules, to show that the checks depend on it."""

    NO_FENCE = "no-fence"
    NO_REFUSAL = "no-refusal"
    NO_CHECKPOINT = "no-checkpoint"
    UNCONDITIONAL_WRITE = "unconditional-write"
    WAITING_ENDS_AT_RESTART = "waiting-ends-at-restart"


@dataclass(frozen=True, slots=True)
class Stored:
    """One version of the PersistentVolume."""

    owner: str
    roles: Roles
    record: VolumeRecord
    lease: Lease
    version: int = 0


@dataclass(slots=True)
class Database:
    """A data directory, and its server."""

    number: int = 0
    """The number of the standby whose mark it has, or 0 if it has the volume's."""
    epoch: int = 1
    log: list[int] = field(default_factory=list)
    timeline: int = 1
    is_standby: bool = False
    is_whole: bool = True
    source: str = ""
    name: str = ""
    """The name under which it receives from `source`."""
    awaited: str = ""
    obeyed: str = ""
    """The setting that commits obey, which follows `awaited` after a while."""
    slots: set[str] = field(default_factory=set)
    has_pod: bool = False
    is_running: bool = False
    is_shut_down: bool = False
    waiting: list[int] = field(default_factory=list)
    """The positions of the commits that are not acknowledged yet."""

    def kill(self) -> None:
        self.is_running, self.waiting = False, []


@dataclass(slots=True)
class Held:
    lease: Lease
    deadline: float
    is_surrendered: bool = False


@dataclass(slots=True)
class Machine:
    name: str
    rate: float
    """The speed of its clock."""
    is_up: bool = True
    has_agent: bool = True
    database: Database | None = None
    held: Held | None = None
    refused: set[str] = field(default_factory=set)
    granted: dict[str, float] = field(default_factory=dict)
    began: float = 0.0


class World:
    def __init__(self, rng: Random, bug: Bug | None) -> None:
        self.rng, self.bug = rng, bug
        self.now = 0.0
        self.machines = {name: Machine(name, rng.uniform(0.99, 1.01)) for name in NODES}
        self.machines["a"].database = Database(log=[0], has_pod=True)
        self.cut: set[tuple[str, str]] = set()
        self.has_store = True
        record = VolumeRecord(format=1, cluster=1, identity="data", state=State.OPEN)
        self.stored = Stored("a", Roles(format=1, identity="data"), record, Lease(format=1))
        self.late_writes: list[Stored] = []
        self.acknowledged: set[int] = set()
        self._commits = itertools.count(1)

    def clock(self, machine: Machine) -> float:
        return self.now * machine.rate

    def reaches(self, one: str, other: str) -> bool:
        are_up = self.machines[one].is_up and self.machines[other].is_up
        return are_up and (one, other) not in self.cut

    def talks(self, one: str, other: str) -> bool:
        return self.reaches(one, other) and self.reaches(other, one)

    def has_quorum(self, node: str) -> bool:
        return self.has_store and any(self.talks(node, each) for each in NODES if each != node)

    def write(self, node: str, changed: Stored) -> bool:
        """Return whether a write is known to have succeeded. One that is not may still land."""
        if not self.has_quorum(node):
            return False
        if (chance := self.rng.random()) < 0.04:
            self.late_writes.append(changed)
            return False
        return self._commit(changed) and chance > 0.08

    def _commit(self, changed: Stored) -> bool:
        if changed.version != self.stored.version and self.bug is not Bug.UNCONDITIONAL_WRITE:
            return False
        self.stored = replace(changed, version=self.stored.version + 1)
        return True

    def tick(self) -> None:
        self.now += TICK
        if self.late_writes and self.rng.random() < 0.1:
            self._commit(self.late_writes.pop(0))
        for machine in self.machines.values():
            if machine.is_up and machine.has_agent and machine.held:
                self._renew(machine, machine.held)
            if database := machine.database:
                self._run(machine, database)

    def _renew(self, machine: Machine, held: Held) -> None:
        term, grantor = held.lease.term, self.machines[held.lease.grantor]
        if held.is_surrendered:
            return
        is_granted = False
        if grantor.has_agent and self.reaches(machine.name, grantor.name):
            if is_granted := term not in grantor.refused:
                grantor.granted[term] = self.clock(grantor)
            is_granted &= self.reaches(grantor.name, machine.name)
        lease = self.stored.lease
        if not is_granted and lease.term == term and not lease.is_revoked:
            renewed = Lease(
                format=1,
                term=term,
                grantor=lease.grantor,
                seconds=lease.seconds,
                renewals=lease.renewals + 1,
            )
            is_granted = self.write(machine.name, replace(self.stored, lease=renewed))
        if is_granted:
            held.deadline = self.clock(machine) + held.lease.seconds

    def _run(self, machine: Machine, database: Database) -> None:
        is_expired = machine.held is not None and machine.held.deadline <= self.clock(machine)
        is_fenced = is_expired and self.bug is not Bug.NO_FENCE
        if not (machine.is_up and database.has_pod) or is_fenced:
            database.kill()
        elif not database.is_running and self.rng.random() < 0.3:
            database.is_running, database.is_shut_down = True, False
            database.obeyed = database.awaited
            if self.bug is Bug.WAITING_ENDS_AT_RESTART:
                database.obeyed = "" if database.awaited else database.obeyed
        if not database.is_running:
            return
        if database.is_standby:
            if (primary := self.source_of(machine)) and self.rng.random() < 0.6:
                database.log += primary.log[len(database.log) :]
                database.timeline = primary.timeline
            return
        if self.rng.random() < 0.05:
            database.obeyed = database.awaited
        database.log.append(next(self._commits))
        database.waiting.append(len(database.log))
        streams = self.streams(machine)
        safe = streams.get(database.obeyed, 0) if database.obeyed else len(database.log)
        self.acknowledged.update(database.log[at - 1] for at in database.waiting if at <= safe)
        database.waiting = [at for at in database.waiting if at > safe]

    def source_of(self, machine: Machine) -> Database | None:
        """Return the primary from which a machine's standby receives."""
        own = machine.database
        if not (own and own.is_standby and own.is_running and own.source):
            return None
        primary = self.machines[own.source].database
        if not (primary and primary.is_running and own.name in primary.slots):
            return None
        is_prefix = primary.log[len(own.log) - 1 : len(own.log)] == own.log[-1:]
        return primary if is_prefix and self.talks(machine.name, own.source) else None

    def streams(self, machine: Machine) -> dict[str, int]:
        """Return the position of each standby that receives from a machine."""
        return {
            each.database.name: len(each.database.log)
            for each in self.machines.values()
            if each.database and self.source_of(each) is machine.database
        }

    def shut_down(self, machine: Machine) -> None:
        """Stop a primary cleanly, which sends its log to the standbys that are connected."""
        if (database := machine.database) is None or not database.is_running:
            return
        database.log.append(next(self._commits))  # This is the last checkpoint.
        for each in self.machines.values():
            if each.database and self.source_of(each) is database:
                each.database.log += database.log[len(each.database.log) :]
        database.kill()
        database.is_shut_down = True

    def primaries(self) -> list[Machine]:
        return [
            each
            for each in self.machines.values()
            if each.database and each.database.is_running and not each.database.is_standby
        ]

    def observe(self, machine: Machine) -> Server | None:
        if (own := machine.database) is None or not own.is_running:
            return None
        return Server(
            SYSTEM,
            own.timeline,
            len(own.log),
            len(own.log) if own.is_standby else 0,
            own.is_standby,
            self.source_of(machine) is not None,
            own.awaited,
            {
                name: Stream(at, at, name == own.awaited)
                for name, at in self.streams(machine).items()
            },
            dict.fromkeys(sorted(own.slots), True),
        )

    def files(self, machine: Machine) -> Files | None:
        if (own := machine.database) is None or not own.is_whole:
            return None
        control = Control(SYSTEM, own.is_shut_down, len(own.log) - 1)
        return Files(".", control, own.awaited, True, own.is_standby, own.is_running)
