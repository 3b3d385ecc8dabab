"""Configuration of a replica."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

from podling.controlplane.replica.members.membership import Member
from podling.controlplane.wal import set_aside
from podling.controlplane.wal.errors import REPLACE_MEMBER
from podling.controlplane.wal.log_writer import SEGMENT_BYTES


@dataclass(frozen=True, slots=True)
class RepairConfig:
    """The settings of a replica that repairs its own files. Durations are in seconds."""

    position_file: Path
    """Where the log's position is noted, outside the data directory."""
    place: int
    """A number that differs in a copy of the position file."""
    has_run: bool
    """Whether the member is known to have started before, so that it must have a log."""
    wall_clock: Callable[[], float]
    limit: int = set_aside.LIMIT
    """Most repairs within a day."""
    patience: float = 10.0
    """How long a damaged member waits for the others to have a quorum."""
    check_interval: float = 20.0
    """The pause between two steps of the background check."""
    check_bytes: int = 1024 * 1024
    """The bytes that a step reads on average."""


@dataclass(frozen=True, slots=True)
class ReplicaConfig:
    """The settings of a replica. Durations are in seconds."""

    name: str
    """This member's name, the same as `members[member_id].name`."""
    member_id: int
    """This member's ID: a nonzero, unsigned 64-bit number."""
    cluster_id: int
    """The unsigned 64-bit ID that all members must share. Peers of other clusters are refused."""
    members: Mapping[int, Member]
    """The initial members by ID, including this one: all voters of a new cluster, or with `join`
    the members of the cluster to join. Any membership on disk takes precedence.
    """
    data_dir: Path
    """The directory that only this replica uses. It is bound to the cluster and member ID on first
    use.
    """
    heartbeat_interval: float = 0.1
    """The interval between the heartbeats of an idle leader."""
    election_timeout: float = 1.0
    """A follower campaigns after hearing nothing for this long, plus a random extra of up to
    half.
    """
    snapshot_count: int = 10_000
    """Number of applied entries that triggers the next snapshot, unless they are small compared
    with the state (`log_growth` has the rule).
    """
    snapshot_bytes: int = 64 * 1024 * 1024
    """Number of applied entry bytes that triggers a snapshot, unless the state is far larger."""
    catch_up_entries: int = 5_000
    """Most entries kept before a snapshot's index, so that a slow follower can catch up without
    it.
    """
    catch_up_bytes: int = 32 * 1024 * 1024
    """Most entry bytes kept before a snapshot's index."""
    max_inflight_proposals: int = 5_000
    """Most proposals of this replica that may await their result; more get `TooManyProposals`."""
    max_inflight_bytes: int = 64 * 1024 * 1024
    """Most bytes of proposals of this replica that may await their result."""
    max_proposal_bytes: int = 2 * 1024 * 1024
    """Largest command; a larger one gets `ProposalTooLarge`."""
    max_append_bytes: int = 1024 * 1024
    """Most entry bytes in one message to a follower, unless a single entry is larger."""
    segment_bytes: int = SEGMENT_BYTES
    """Size in bytes beyond which a log segment is closed and the next one started."""
    request_timeout: float = 5.0
    """The default timeout of a request to this replica."""
    stop_timeout: float = 2.0
    """Time that `stop` may spend on handing over leadership."""
    join: bool = False
    """Whether a first start joins a cluster that this member was added to, instead of founding
    one.
    """
    strict_reconfiguration: bool = True
    """Whether to refuse membership changes that could cost the quorum (see `reconfiguration`)."""
    remedy: str = REPLACE_MEMBER
    """What the operator should do if this member has lost data."""
    repair: RepairConfig | None = None
    """None if the member leaves all repairs to its operator, as etcd does."""

    def __post_init__(self) -> None:
        if self.member_id not in self.members:
            raise ValueError(
                f"member id {self.member_id:x} of {self.name} is not among the members: "
                + ", ".join(f"{number:x}={member.name}" for number, member in self.members.items())
            )
        if not self.join and self.members[self.member_id].name != self.name:
            raise ValueError(
                f"member {self.member_id:x} is called {self.members[self.member_id].name!r} in the "
                f"list of members, but this replica is {self.name!r}"
            )
        if not 0 < self.heartbeat_interval * 2 <= self.election_timeout:
            raise ValueError(
                f"election timeout {self.election_timeout} s must be at least twice the heartbeat "
                f"interval {self.heartbeat_interval} s (ten times is usual)"
            )

    @property
    def can_rejoin(self) -> bool:
        """Whether the other members could form a quorum, and replace this one if it is damaged."""
        return self.repair is not None and len(self.members) > 2

    @property
    def election_ticks(self) -> int:
        """The election timeout in ticks. As in etcd, a tick is one heartbeat interval, to limit
        wake-ups.
        """
        return max(round(self.election_timeout / self.heartbeat_interval), 2)
