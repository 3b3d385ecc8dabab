"""The steps that the machine can order, and the changes of the record that both halves make."""

import enum
from dataclasses import dataclass
from typing import Final

from msgspec.structs import replace

from podling.kube.objects.database_roles import Cause, Phase, Roles, Takeover
from podling.kube.objects.volume_state import Request, State, VolumeRecord

LEASE_SECONDS: Final = 7.0
TAKEOVERS_KEPT: Final = 5


class LeaseChange(enum.Enum):
    KEEP = enum.auto()
    BEGIN = enum.auto()
    """The current standby becomes the grantor of a new lease."""
    END = enum.auto()
    REVOKE = enum.auto()


@dataclass(frozen=True, slots=True)
class Record:
    """Update the PersistentVolume, if it has not changed since it was read."""

    roles: Roles | None
    record: VolumeRecord | None = None
    lease: LeaseChange = LeaseChange.KEEP


@dataclass(frozen=True, slots=True)
class Await:
    """Have the primary wait at each commit for the standby with this name, or for none."""

    name: str


@dataclass(frozen=True, slots=True)
class Confirm:
    """Find a position in the log after which every synchronous commit has waited."""

    name: str


@dataclass(frozen=True, slots=True)
class Prepare:
    """Give a server the role, the certificate and the slot that a standby needs."""

    name: str


@dataclass(frozen=True, slots=True)
class DropSlot:
    name: str


@dataclass(frozen=True, slots=True)
class Reject:
    """Avoid a node for a while, because a standby has failed there."""

    node: str
    why: str


class Act(enum.Enum):
    """The steps that have no arguments."""

    # On the primary's machine.
    SURVEY = enum.auto()
    """Find the nodes that can take a standby."""
    WITHDRAW = enum.auto()
    """Remove our settings and files from the data directory."""
    SHUT_DOWN = enum.auto()
    SURRENDER = enum.auto()

    # On a standby's machine.
    MAKE_DIRECTORY = enum.auto()
    DEMOTE = enum.auto()
    """Turn the directory that a switchover has left behind into a standby."""
    START_BACKUP = enum.auto()
    CONFIGURE = enum.auto()
    START_POD = enum.auto()
    DELETE_POD = enum.auto()
    DELETE_BACKUP_POD = enum.auto()
    QUERY = enum.auto()
    REFUSE = enum.auto()
    STOP_RECEIVING = enum.auto()
    PROMOTE = enum.auto()
    SUCCEED = enum.auto()
    """Lead the application and the claim to the promoted server."""


type Step = Record | Await | Confirm | Prepare | DropSlot | Reject | Act | None


def takeover(roles: Roles, record: VolumeRecord, owner: str, cause: Cause, now: float) -> Record:
    """Return the step that begins a new generation, in which the standby is the primary."""
    assert roles.standby is not None
    node = roles.standby.node
    takeovers = (*roles.takeovers, Takeover(now, cause, owner, node))[-TAKEOVERS_KEPT:]
    return Record(
        replace(roles, phase=Phase.PROMOTING, generation=roles.generation + 1, takeovers=takeovers),
        replace(record, state=State.ARRIVING, target=node),
        LeaseChange.REVOKE,
    )


def reopened(record: VolumeRecord) -> VolumeRecord:
    """Return a volume's record, changed so that pods may mount the volume again."""
    generation = record.generation + 1
    return replace(record, state=State.OPEN, target="", generation=generation, since=0.0, tried=0.0)


def without_request(record: VolumeRecord) -> VolumeRecord:
    return replace(record, request=Request.NONE, destination="", failure="")


def describe(step: Step) -> str:
    """Return a step as a short text for the log."""
    if not isinstance(step, Record) or step.roles is None:
        return str(step)
    roles = step.roles
    standbys = ", ".join(f"{each.stage} on {each.node}" for each in roles.standbys) or "none"
    why = roles.problem or roles.obstacle
    return f"generation {roles.generation} is {roles.phase}; standbys: {standbys}; {why}".strip(
        "; "
    )
