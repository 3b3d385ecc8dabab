"""The record of which machine has a PostgreSQL volume's primary, and which its standby. Pure.

It is an annotation of the PersistentVolume, beside those of `volume_state` and `volume_lease`. The
primary is always in the volume's own directory, so the claim leads to it whatever release runs. A
standby is a copy of the primary's pod that mounts the same claim on another node, where it gets
that node's directory.
"""

import enum
from typing import Final, NamedTuple

import msgspec

from podling.kube.objects import meta, own_volumes, volume_state
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_state import Mark, State, VolumeRecord

WANTED: Final = "podling.io/standby"
"""The annotation of a claim that asks for a standby, with the value `true`."""
ANNOTATION: Final = "podling.io/roles"
"""Also the label of the PersistentVolumes that have this annotation, which the agents watch."""
STANDBY_POD: Final = "podling.io/standby-number"
"""The label of a pod that runs or builds a standby. Its value is `Standby.number`."""
FORMAT: Final = 1
MACHINES_MIN: Final = 3
"""The machines with replicas that a standby needs, so that a quorum outlasts the primary's."""
OWN_NAME: Final = "podling_standby"
"""The name of the replication role, and the start of the names of slots and files."""


class Stage(enum.StrEnum):
    BUILDING = "building"
    """Its base backup is not complete."""
    FOLLOWING = "following"
    """It is a whole database, but may lack commits. Only a person may promote it."""
    CURRENT = "current"
    """It has every synchronous commit, and the primary waits for it."""


class Phase(enum.StrEnum):
    SERVING = "serving"
    HANDING_OVER = "handing-over"
    """The primary is shutting down for a switchover, which can still be cancelled."""
    PROMOTING = "promoting"
    """The standby is taking over, and the former primary may never serve again."""


class Cause(enum.StrEnum):
    FAILOVER = "failover"
    SWITCHOVER = "switchover"
    RECOVERY = "recovery"
    """A person had a standby promoted that was not current."""


class Standby(msgspec.Struct, frozen=True):
    node: str
    number: int
    """Tells this standby's directory and slot from those of the volume's earlier ones."""
    stage: Stage = Stage.BUILDING
    current_until: float = 0.0
    """A Unix time before which it has all synchronous commits, or 0 if that is not known."""

    @property
    def name(self) -> str:
        return f"{OWN_NAME}_{self.number}"


class Takeover(msgspec.Struct, frozen=True):
    time: float
    cause: Cause
    former: str
    """The node that had the primary before."""
    node: str


class Roles(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    format: int
    identity: str
    """The `VolumeRecord.identity` of the data. A restore changes that, which voids this record."""
    generation: int = 1
    """A counter that rises before each promotion."""
    phase: Phase = Phase.SERVING
    directory: str = "."
    """The server's data directory, relative to the volume."""
    system: str = ""
    """PostgreSQL's system identifier, or "" until the primary has answered."""
    timeline: int = 0
    position: int = 0
    """A position in the write-ahead log that the primary and a current standby have reached."""
    standby: Standby | None = None
    """The newest standby that is a whole database. It stays until its successor is current."""
    successor: Standby | None = None
    """A standby that has never been current."""
    numbers: int = 0
    """The highest `Standby.number` so far."""
    doubted: int = 0
    """The number of a replaced standby that may have data of its own, and so is not deleted."""
    is_estranged: bool = False
    """Whether the primary's directory has another database than the standby, or an older one."""
    lag: int = 0
    """The bytes of log that the standby lacked when this record was last written."""
    replaces_copies: bool = False
    """Whether the volume needs no copies, because a standby is current or was so just now."""
    obstacle: str = ""
    """Why the server keeps copies instead of a standby, or "". It is no fault."""
    problem: str = ""
    """What keeps a standby from becoming current, or "". It may name a remedy."""
    weaknesses: tuple[str, ...] = ()
    """What a failover could lose, such as `synchronous_commit=off` or `unlogged tables`."""
    takeovers: tuple[Takeover, ...] = ()
    """The latest ones, oldest first. In the phase PROMOTING, the last one is under way."""

    @property
    def current(self) -> Standby | None:
        return self.standby if self.standby and self.standby.stage is Stage.CURRENT else None

    @property
    def standbys(self) -> tuple[Standby, ...]:
        return tuple(filter(None, (self.standby, self.successor)))


class StandbyMark(NamedTuple):
    """What the `Mark` of a standby's directory says. No record lets it be mounted as the volume."""

    cluster: int
    identity: str
    number: int

    @classmethod
    def read(cls, mark: Mark | None) -> StandbyMark | None:
        match mark.identity.split("/") if mark else ():
            case ["standby", cluster, identity, number] if (cluster + number).isdecimal():
                return cls(int(cluster), identity, int(number))
        return None

    @property
    def mark(self) -> Mark:
        return Mark(f"standby/{self.cluster}/{self.identity}/{self.number}")


def as_mounted(volume: Object, pod: Object) -> Object:
    """Return the PersistentVolume as a pod mounts it: for a standby, with its node's directory."""
    record, number = volume_state.of(volume), meta.labels(pod).get(STANDBY_POD, "")
    if record is None or not number.isdecimal():
        return volume
    identity = StandbyMark(record.cluster, record.identity, int(number)).mark.identity
    own = VolumeRecord(format=record.format, cluster=0, identity=identity, state=State.OPEN)
    return volume_state.recorded(own_volumes.relocated(volume, pod["spec"]["nodeName"], ""), own)


def recovers_from_standby(roles: Roles, record: VolumeRecord) -> bool:
    """Return whether a recovery promotes the standby, because no copy is known to be newer."""
    if roles.standby is None:
        return False
    is_newer = roles.is_estranged or roles.standby.current_until >= record.moment
    return bool(roles.current or is_newer or not record.holder)


def is_wanted(claim: Object) -> bool:
    return meta.annotations(claim).get(WANTED) == "true"


def is_standby(pod: Object) -> bool:
    return STANDBY_POD in meta.labels(pod)


def of(volume: Object) -> Roles | None:
    """Return a PersistentVolume's roles, or None if it has none that describe its present data."""
    try:
        roles = msgspec.json.decode(meta.annotations(volume)[ANNOTATION], type=Roles)
    except KeyError, msgspec.DecodeError:
        return None
    record = volume_state.of(volume)
    return roles if record and record.identity == roles.identity else None


def nodes(volume: Object) -> list[str]:
    """Return the nodes that have a database's primary or one of its standbys."""
    roles = of(volume)
    return [volume_state.owner(volume), *(each.node for each in roles.standbys)] if roles else []


def recorded(volume: Object, roles: Roles | None) -> Object:
    """Return the PersistentVolume with these roles, or with none."""
    labels = {k: v for k, v in meta.labels(volume).items() if k != ANNOTATION}
    annotations = {k: v for k, v in meta.annotations(volume).items() if k != ANNOTATION}
    if roles is not None:
        labels[ANNOTATION], annotations[ANNOTATION] = "", msgspec.json.encode(roles).decode()
    changed = {"labels": labels, "annotations": annotations}
    return {**volume, "metadata": {**meta.metadata(volume), **changed}}
