"""The flags of `podling store` in one table, with etcd's names, meanings and defaults.

A field's name is the name of its flag and, in uppercase after ETCD_, of its environment variable.
Source: etcd's documentation, "Configuration options".
"""

from dataclasses import dataclass, field
from typing import Any

CONFIGURATION = "Configuration"
MEMBER = "Member"
CLUSTERING = "Clustering"
CLIENT_SECURITY = "Client TLS"
PEER_SECURITY = "Peer TLS"
AUTHENTICATION = "Authentication"
COMPACTION = "Auto compaction"
OBSERVING = "Logs and metrics"
DISASTER = "Corruption and recovery"
WITHOUT_EFFECT = "Flags of etcd that are ignored, or refused unless set to etcd's default"


def _flag(default: Any, section: str, text: str, *aliases: str, secret: bool = False) -> Any:
    """Declare a flag with its help `text`. `aliases` are its former names, without leading
    dashes.
    """
    metadata = {"section": section, "help": text, "aliases": aliases}
    return field(default=default, metadata=metadata, repr=not secret)


def _idle(default: Any, text: str, *aliases: str) -> Any:
    """Declare an etcd flag that scripts commonly pass and that is accepted but ignored."""
    return _flag(default, WITHOUT_EFFECT, text, *aliases)


def _absent(default: Any, text: str) -> Any:
    """Declare an etcd flag for an unsupported feature. Only its default value is accepted."""
    metadata = {"section": WITHOUT_EFFECT, "help": text, "aliases": (), "only_default": True}
    return field(default=default, metadata=metadata)


@dataclass(frozen=True, slots=True)
class StoreFlags:
    """The command-line flags of `podling store`, before validation. Lists are comma-separated."""

    name: str = _flag("default", MEMBER, "Name of this member in --initial-cluster.")
    data_dir: str = _flag("", MEMBER, "Directory of this member's data (default: NAME.podling).")
    listen_client_urls: str = _flag(
        "http://localhost:2379",
        MEMBER,
        "URLs to listen on for clients; unix:///PATH is a socket in the file system.",
    )
    listen_peer_urls: str = _flag(
        "http://localhost:2380", MEMBER, "URLs to listen on for other members."
    )
    heartbeat_interval: int = _flag(100, MEMBER, "Milliseconds between the leader's heartbeats.")
    election_timeout: int = _flag(
        1000,
        MEMBER,
        "Milliseconds that a follower waits for the leader before it starts an election.",
    )
    snapshot_count: int = _flag(
        10_000, MEMBER, "Number of committed entries after which a snapshot is taken."
    )
    quota_backend_bytes: int = _flag(
        0,
        MEMBER,
        "Size of the data above which writes are refused with NOSPACE; 0 (the default) means "
        "2 GiB, and -1 no limit.",
    )
    max_request_bytes: int = _flag(1_572_864, MEMBER, "Maximum size of a client request, in bytes.")
    max_txn_ops: int = _flag(128, MEMBER, "Maximum number of operations in a transaction.")
    watch_progress_notify_interval: str = _flag(
        "10m",
        MEMBER,
        "Interval of progress notifications to idle watches that requested them.",
        "experimental-watch-progress-notify-interval",
    )

    initial_advertise_peer_urls: str = _flag(
        "http://localhost:2380", CLUSTERING, "This member's peer URLs, as advertised to peers."
    )
    initial_cluster: str = _flag(
        "",
        CLUSTERING,
        "All members of a new cluster, as NAME=PEER-URL,... (default: only this member).",
    )
    initial_cluster_state: str = _flag(
        "new", CLUSTERING, "`new`, or `existing` to join a cluster that has added this member."
    )
    initial_cluster_token: str = _flag(
        "etcd-cluster",
        CLUSTERING,
        "Distinguishes this cluster from others with the same URLs.",
        secret=True,
    )
    strict_reconfig_check: bool = _flag(
        True, CLUSTERING, "Refuse changes of members that could cost the quorum."
    )
    advertise_client_urls: str = _flag(
        "http://localhost:2379", CLUSTERING, "This member's client URLs, as advertised to clients."
    )

    cert_file: str = _flag("", CLIENT_SECURITY, "Serving certificate for clients, in PEM.")
    key_file: str = _flag("", CLIENT_SECURITY, "Private key of --cert-file.")
    trusted_ca_file: str = _flag(
        "",
        CLIENT_SECURITY,
        "CA bundle that verifies client certificates. If it is set, clients must present one.",
    )
    client_cert_auth: bool = _flag(
        False,
        CLIENT_SECURITY,
        "Require a client certificate signed by --trusted-ca-file, and use its common name as "
        "the user.",
    )
    auto_tls: bool = _flag(
        False,
        CLIENT_SECURITY,
        "Serve HTTPS with a generated certificate. Its CA is DATA-DIR/tls/client-ca.crt.",
    )

    peer_cert_file: str = _flag(
        "", PEER_SECURITY, "Certificate that this member presents to other members, in PEM."
    )
    peer_key_file: str = _flag("", PEER_SECURITY, "Private key of --peer-cert-file.")
    peer_trusted_ca_file: str = _flag(
        "", PEER_SECURITY, "CA bundle that verifies the certificates of other members."
    )
    peer_client_cert_auth: bool = _flag(
        False,
        PEER_SECURITY,
        "Require other members to present a certificate signed by --peer-trusted-ca-file.",
    )
    peer_auto_tls: bool = _flag(
        False,
        PEER_SECURITY,
        "Derive peer certificates from --initial-cluster-token. Anyone who knows that token "
        "can act as a member.",
    )
    peer_cert_allowed_cn: str = _flag(
        "", PEER_SECURITY, "Common name that the certificates of members must have (default: any)."
    )

    auth_token: str = _flag(
        "simple",
        AUTHENTICATION,
        "Type of authentication tokens: `simple`, or "
        "`jwt,pub-key=FILE,priv-key=FILE,sign-method=RS512,ttl=5m`. It must be the same on "
        "all members.",
    )
    auth_token_ttl: int = _flag(
        300, AUTHENTICATION, "Seconds after its last use at which a simple token expires."
    )
    bcrypt_cost: int = _flag(
        10,
        AUTHENTICATION,
        "Cost of hashing a password with bcrypt, from 4 to 31. Each step doubles the work.",
    )

    auto_compaction_mode: str = _flag(
        "periodic",
        COMPACTION,
        "`periodic` keeps the history of a period of time; `revision` keeps a number of revisions.",
    )
    auto_compaction_retention: str = _flag(
        "0",
        COMPACTION,
        "How much history to keep: a duration such as 30m or a number of hours in periodic "
        "mode, or a number of revisions. 0 turns compaction off.",
    )

    listen_metrics_urls: str = _flag(
        "",
        OBSERVING,
        "URLs on which to serve /metrics, /health, /livez, /readyz and /version over HTTP "
        "(default: none).",
    )
    logger: str = _flag(
        "zap", OBSERVING, "Accepted for compatibility with etcd. There is only one log format."
    )
    log_level: str = _flag(
        "info", OBSERVING, "Lowest level to log: debug, info, warn, error, panic or fatal."
    )
    log_outputs: str = _flag(
        "default",
        OBSERVING,
        "Comma-separated log destinations: stderr (also called default), stdout, or files.",
    )

    initial_corrupt_check: bool = _flag(
        False,
        DISASTER,
        "Compare this member's data with that of the others before it serves clients.",
        "experimental-initial-corrupt-check",
    )
    feature_gates: str = _flag(
        "",
        DISASTER,
        "Feature gates. The only one is InitialCorruptCheck=true, which equals "
        "--initial-corrupt-check.",
    )
    corrupt_check_time: str = _flag(
        "0s",
        DISASTER,
        "Interval at which the members' data is compared, such as 1h; 0s turns this off.",
        "experimental-corrupt-check-time",
    )
    force_new_cluster: bool = _flag(
        False, DISASTER, "Not supported as a flag; use `podling store recover` instead."
    )

    max_snapshots: int = _idle(5, "Ignored: two snapshots are always kept.")
    max_wals: int = _idle(5, "Ignored: log segments are removed once no kept snapshot needs them.")
    backend_batch_limit: int = _idle(0, "Ignored: there is no bbolt backend.")
    backend_batch_interval: str = _idle("", "Ignored: there is no bbolt backend.")
    backend_bbolt_freelist_type: str = _idle(
        "map", "Ignored: there is no bbolt backend.", "experimental-backend-bbolt-freelist-type"
    )
    compaction_batch_limit: int = _idle(
        1000,
        "Ignored: compaction yields to requests by itself.",
        "experimental-compaction-batch-limit",
    )
    pre_vote: bool = _idle(True, "Ignored: Raft pre-vote is always on.")
    metrics: str = _idle("basic", "Ignored: `basic` and `extensive` give the same metrics.")
    enable_pprof: bool = _idle(False, "Ignored: there are no Go profiles.")
    enable_v2: bool = _absent(False, "The etcd v2 API is not served.")
    proxy: str = _absent("off", "There is no proxy mode.")
    wal_dir: str = _absent("", "The log is always in the data directory.")
    discovery: str = _absent("", "There is no discovery; list the members in --initial-cluster.")
