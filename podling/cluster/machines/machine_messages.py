"""The JSON requests and responses of the machine agent's HTTPS API.

    GET    /v1/hello           anyone           Hello; also whether the caller was removed
    POST   /v1/echo            anyone           the body again: do full-sized packets pass?
    POST   /v1/preflight       a token          JoinRequest -> Offer; changes nothing
    POST   /v1/join            a token          JoinRequest -> Offer, with credentials
    GET    /v1/report          a machine        Report; with `?links`, they are tried
    GET    /v1/node/dead       administrators   whether its node and all of its pods have ended
    POST   /v1/certificates    a machine        CSRs by identity -> its renewed certificates
    POST   /v1/rest            a machine        FinalSync -> FinalSync; completes its copies
    POST   /v1/dial            administrators   Machine -> those of its ports that are closed
    DELETE /v1/machines/NAME   administrators
    PUT    /v1/volumes         administrators   a volume's `csi`: make its folder; DELETE removes it
    POST   /v1/disk            administrators   directories, or null for all -> Disk
    POST   /v1/disk/ORDER      kubernetes-admin adopt, receive, send, arrive, drop-copy or
                                                drop-directory; see `replication.messages`
    PUT    /v1/copies/TICKET   the owner        the changes that `receive` waits for
    GET    /v1/databases       kubernetes-admin the free bytes for a new standby
    POST   /v1/databases       kubernetes-admin a primary's Lead -> its standby's Report
    DELETE /v1/databases       kubernetes-admin hand all over -> the claims that are still pending
    GET    /v1/encryption      kubernetes-admin the text of `pki/encryption.yaml`
    PUT    /v1/encryption      kubernetes-admin {"expected": TEXT, "text": TEXT}: replace it
    POST   /v1/images          administrators   ImageQuery -> an ImageState for each name
    DELETE /v1/images          kubernetes-admin digests by name: stop sharing these images
    GET    /v1/images/M/BLOB   a machine        a blob of the shared image with the manifest M
    POST   /v1/leases/TERM     a machine        whether that lease is renewed

An error is `{"message": ...}`; 503 means "try again". Machines of two versions talk to each other:
unknown fields are ignored, so a new field needs a default.
"""

from dataclasses import dataclass, field

from podling.cluster.machines.roster import Machine, Roster
from podling.cluster.machines.store_health import StoreHealth

PATHS_SOCKET = "pod-paths"
"""The name of the socket on which the agent asks its node for a `NodeReport`."""
CLOCK_SKEW_MAX = 60.0
"""The seconds by which clocks may differ: ServiceAccount tokens are valid only this much early."""
SLOW_LINK_SECONDS = 0.25
"""The round-trip time from which a link is called slow."""

type Flaw = str
"""What is wrong with a path that is not blocked: `slow`, `lossy`, `mtu`, or nothing."""


@dataclass(frozen=True, slots=True)
class Hello:
    """The response to /v1/hello. It is public, and trusted only after the token's pin is
    checked.
    """

    authority: str
    """The cluster's CA certificate in PEM."""
    time: float
    has_store: bool
    """False if the cluster keeps its objects in an external etcd."""
    has_tunnel: bool = False
    """Whether nodes need the UDP port of VXLAN."""
    removed_from: int = 0
    """The cluster's id if it has revoked the caller's certificate."""
    cluster_id: int = 0
    """The cluster's id, for a caller with a certificate. A restore changes it, but not the CA."""


@dataclass(frozen=True, slots=True)
class JoinRequest:
    token: str = field(repr=False)
    machine: Machine
    version: str
    signing_requests: dict[str, str] = field(default_factory=dict)
    """A CSR in PEM for each identity of the joining machine."""


@dataclass(frozen=True, slots=True)
class Offer:
    cluster: str
    """The `cluster.yaml` of the machine that answers."""
    roster: Roster
    files: dict[str, str] = field(default_factory=dict, repr=False)
    """The files to write to the `pki` directory, by name."""
    running: tuple[str, ...] = ()
    """The machines that are up and have reached the joining one, which must reach them too."""


@dataclass(frozen=True, slots=True)
class Link:
    """The state of the connection from the reporting machine to another one."""

    round_trip: float = 0.0
    """The round-trip time in seconds."""
    clock_offset: float = 0.0
    """The seconds by which the other machine's clock is ahead."""
    error: str = ""
    closed_ports: tuple[int, ...] = ()
    """The TCP ports that this machine needs there, and cannot connect to."""
    loses_large_packets: bool = False
    flaw: Flaw = ""
    """What bare connections have shown. It explains the failures above, if there are any."""


@dataclass(frozen=True, slots=True)
class Report:
    """The status of one machine, as its agent reports it."""

    version: str
    """The version of Podling that the machine runs."""
    shim_protocol: int = 0
    store: str = ""
    """The store's state: `leader`, `follower`, `learner`, `no leader` or `down`; empty if none."""
    stopped: tuple[str, ...] = ()
    """The machine's processes that should be running but are not."""
    serving: tuple[str, ...] = ()
    """The machines whose API servers respond to this one and have a quorum."""
    links: dict[str, Link] = field(default_factory=dict)
    certificates_expire: float = 0.0
    """When the machine's certificates expire, in Unix time."""
    backup_overdue: bool = False
    backup_failures: tuple[str, ...] = ()
    backup_error: str = ""
    """Why the last attempt at a scheduled backup has failed, if it has."""
    hold: str = ""
    """The problem that a restore has put something on hold, if it has."""
    unbound_ports: tuple[int, ...] = ()
    """The machine's TCP ports on which nothing listens yet, for example while it starts."""
    cluster_version: int = 0
    """The cluster version in its store; 0 if it has no store, or the store does not respond."""
    paused: tuple[str, ...] = ()
    """The machine's processes that a signal has stopped."""
    disk_free: int | None = None
    """The free bytes on the disk of the cluster's directory."""
    pod_paths: dict[str, str] = field(default_factory=dict)
    """For each other node that was tried, what keeps the pods' traffic from it, or ""."""
    taken_ports: tuple[str, ...] = ()
    """The addresses and ports at which another program keeps the node's proxies from listening."""
    firewall: str = ""
    """What the machine's firewall keeps its pods from, with the remedy, or ""."""
    full_ports: tuple[str, ...] = ()
    """The messages about ports at which its node has recently reset connections at its limit."""
    store_health: StoreHealth = field(default_factory=StoreHealth)
    lost_keys: tuple[str, ...] = ()
    """A message with the remedy for each of the cluster's keys that it has lost."""
    token_key_id: str = ""
    """Identifies the key with which its replica signs tokens."""
    has_low_ports: bool | None = None
    """Whether its node may listen on the ports of HTTP and HTTPS, or None if it has not said."""
    lacks_cel: bool = False
    """Whether it has a replica, and no CEL library for it."""


@dataclass(frozen=True, slots=True)
class NodeReport:
    """The fields of a `Report` that come from the node process."""

    pod_paths: dict[str, str] = field(default_factory=dict)
    taken_ports: tuple[str, ...] = ()
    has_low_ports: bool | None = None


@dataclass(frozen=True, slots=True)
class ImageQuery:
    images: dict[str, str]
    """The digest of the manifest for each complete name."""
    is_first: bool = False
    """Whether the machine should read the catalogue now, and repeat what has failed."""


@dataclass(frozen=True, slots=True)
class ImageState:
    """What a machine has of a shared image. With neither field set, it is still working on it."""

    is_held: bool = False
    """Whether the image is in the catalogue and on the machine's disk."""
    problem: str = ""


@dataclass(frozen=True, slots=True)
class FinalSync:
    """The progress of a stopping machine's final sync.

    The machine repeats its request, with the same `asked`, until no volume is pending.
    """

    asked: tuple[str, ...] = ()
    """The PersistentVolumes for which the final sync was already requested."""
    pending: tuple[str, ...] = ()
    """The claims whose complete copies are under way."""
    failed: dict[str, str] = field(default_factory=dict)
    """Why a volume gets no complete copy, by its claim."""


def version_skew(ours: str, theirs: str) -> int:
    """Return by how many minor versions `theirs` is ahead."""
    (major, minor), (their_major, their_minor) = (
        map(int, version.split(".")[:2]) for version in (ours, theirs)
    )
    return (their_major - major) * 100 + their_minor - minor
