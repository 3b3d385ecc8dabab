"""What a machine's agent is asked over HTTPS, and answers, as JSON. Pure.

    GET    /v1/hello           anyone           Hello; also whether the caller was removed
    POST   /v1/echo            anyone           the body again: do full-sized packets pass?
    POST   /v1/preflight       a token          JoinRequest -> Offer; changes nothing
    POST   /v1/join            a token          JoinRequest -> Offer, with credentials
    GET    /v1/report          a machine        Report; with `?links`, they are tried
    POST   /v1/certificates    a machine        CSRs by identity -> its renewed certificates
    POST   /v1/dial            administrators   Machine -> those of its ports that are closed
    DELETE /v1/machines/NAME   administrators
    PUT    /v1/volumes         administrators   a volume's `csi`: make its folder; DELETE removes it

An error is `{"message": ...}`; 503 means "try again". Machines of two versions talk to each other:
unknown fields are ignored, so a new field needs a default.
"""

from dataclasses import dataclass, field

from podling.cluster.roster import Machine, Roster

CLOCK_SKEW_MAX = 60.0
"""Seconds; tokens of service accounts are valid this long before they were issued, no longer."""


@dataclass(frozen=True, slots=True)
class Hello:
    """Nothing in it is secret, and none of it trusted before the token's pin has been checked."""

    authority: str
    """The certificate of the cluster's authority, PEM."""
    time: float
    has_store: bool
    """False if the cluster keeps its objects in an etcd."""
    has_tunnel: bool = False
    """Whether nodes need the UDP port of VXLAN."""
    removed_from: int = 0
    """The cluster's id if it has revoked the caller's certificate."""


@dataclass(frozen=True, slots=True)
class JoinRequest:
    token: str = field(repr=False)
    machine: Machine
    version: str
    signing_requests: dict[str, str] = field(default_factory=dict)
    """PKCS #10 in PEM, by identity."""


@dataclass(frozen=True, slots=True)
class Offer:
    cluster: str
    """The `cluster.yaml` of the machine that answers."""
    roster: Roster
    files: dict[str, str] = field(default_factory=dict, repr=False)
    """For the folder `pki`, by name."""
    running: tuple[str, ...] = ()
    """The machines that are fully up and have reached the new one: it must reach them, too."""


@dataclass(frozen=True, slots=True)
class Link:
    """From the machine that reports to another one."""

    round_trip: float = 0.0
    """Seconds."""
    clock_offset: float = 0.0
    """Seconds that the other's clock is ahead."""
    error: str = ""
    closed_ports: tuple[int, ...] = ()
    """The TCP ports that this machine needs there, and cannot connect to."""


@dataclass(frozen=True, slots=True)
class Report:
    """How one machine is."""

    version: str
    """Of the Podling that runs there."""
    shim_protocol: int = 0
    store: str = ""
    """`leader`, `follower`, `learner`, `no leader` or `down`; empty if it has no store."""
    stopped: tuple[str, ...] = ()
    """Its processes that should run and do not."""
    serving: tuple[str, ...] = ()
    """The machines whose API servers answer it, with a quorum behind them."""
    links: dict[str, Link] = field(default_factory=dict)
    certificates_expire: float = 0.0
    """Seconds since the epoch."""
    backup_overdue: bool = False
    unbound_ports: tuple[int, ...] = ()
    """Its TCP ports for other machines on which nothing listens, as while it starts."""
    cluster_version: int = 0
    """The cluster version in its store; 0 if it has no store, or the store does not respond."""


def version_skew(ours: str, theirs: str) -> int:
    """How many minor versions `theirs` is ahead; machines work together at -1, 0 and 1."""
    (major, minor), (their_major, their_minor) = (
        map(int, version.split(".")[:2]) for version in (ours, theirs)
    )
    return (their_major - major) * 100 + their_minor - minor
