"""The settings of a kubelet."""

from collections.abc import Mapping, Set
from dataclasses import dataclass, field
from pathlib import Path

import grpc.aio

from podling.aiokit import clock_jumps
from podling.node.kubelet.housekeeping.image_gc import ImagePolicy
from podling.node.kubelet.housekeeping.log_rotation import LogPolicy
from podling.node.kubelet.planning.eviction_thresholds import EvictionPolicy
from podling.node.kubelet.planning.restart_policy import DelayRange
from podling.node.kubelet.shutdown.node_shutdown import ShutdownPolicy


@dataclass(frozen=True, slots=True)
class KubeletConfig:
    """The configuration of a kubelet. Times in seconds; defaults are upstream's."""

    node_name: str
    runtime_socket: str | grpc.aio.Channel
    """Path of the CRI socket, or a channel to the runtime."""
    root_directory: Path
    """Holds the pods' volumes."""
    log_directory: Path
    """Holds the pods' logs; what pods see at /var/log of their node."""
    volume_directory: Path
    """Holds the volumes of Podling's own drivers."""
    server_certificate: Path
    server_key: Path
    client_authority: Path
    """The CA that signs the client certificates for the node API."""
    revoked_groups: Set[str] = frozenset()
    """Client certificates with one of these groups are refused; the set may grow."""
    addresses: tuple[str, ...] = ()
    """The node's own. Empty: the first address of each of its pod ranges."""
    port: int = 10250
    """Of the node API; 0: any free one."""
    cluster_dns: tuple[str, ...] | None = None
    """The name servers of pods. None: the node's own addresses."""
    machine_address: str = ""
    """What `host.podling.internal` means in pods; empty: they do not get that name."""
    cluster_dns_port: int = 53
    """Where DNS listens elsewhere, no resolver file can name it: an Event at the pod says so."""
    cluster_domain: str = "cluster.local"
    resolv_conf: str = "/etc/resolv.conf"
    """The file that the resolvers of pods are based on; empty: none."""
    api_port: int = 0
    """Where pods find the Service `kubernetes`; 0: at the port that it says."""
    labels: Mapping[str, str] = field(default_factory=dict)
    provider_id: str = ""
    """`spec.providerID` of a new Node; empty: a controller may set it."""
    pod_cidr: str = ""
    """`spec.podCIDR` of a new Node; empty: a controller assigns one."""
    external_network: bool = False
    """The pod network may be set up by pods, such as a CNI plugin's DaemonSet, and may need no pod
    CIDR: pods are worked on before the node is Ready. Needs `addresses`."""
    cgroup_parent: str = ""
    """Below which the runtime is to put all pods; empty: where it likes."""
    register_ready: bool = False
    """Register the Node as Ready at once, which saves a write where startup cannot fail."""
    clock_check_interval: float = clock_jumps.INTERVAL
    """Seconds between checks for a jump of the wall clock."""
    capacity: Mapping[str, str] = field(default_factory=dict)
    """Amounts that replace those of the machine, such as `cpu: "4"`."""
    hidden_directory: Path | None = None
    """Has the keys of the cluster, so no volume of type hostPath may lie in it."""
    secrets_in_memory: bool = False
    """Keep secret, projected and downwardAPI volumes on a tmpfs, if this user may mount one. It
    outlives the kubelet, as pods do, until `node_mounts.release_node`."""
    eviction: EvictionPolicy = field(default_factory=EvictionPolicy)
    unsafe_sysctls: tuple[str, ...] = ()
    """Names, or patterns such as `net.*`, that pods may set besides the safe ones."""
    max_pods: int = 110
    pod_pids_limit: int = 4096
    """Processes and threads of one pod; -1, upstream's default: no limit."""
    version: str = "v1.37.0"
    """kubeletVersion, as `kubectl get nodes` shows it."""
    lease_duration: float = 40.0
    lease_renew_interval: float = 10.0
    lease_renew_offset: float = 0.0
    """Shifts the renewals, which otherwise all nodes of a machine make at the same time."""
    status_interval: float = 300.0
    """Between two reports in which nothing changed."""
    crash_loop: DelayRange = DelayRange()  # noqa: RUF009 - frozen
    settle_time: float = 1.0
    """How long a container has to have run before it can be ready."""
    report_unsettled: bool = True
    """Say at once that a container runs. Otherwise only after `settle_time`: one without probes is
    then ready as soon as it is seen running, and a quick change of image is one step, as upstream.
    """
    event_delay: float = 0.0
    """Before Events are written; the API server is then free for the status of a starting pod."""
    relist_interval: float = 300.0
    runtime_check_interval: float = 5.0
    """Between two questions to the runtime whether it still works."""
    static_pod_path: Path | None = None
    """A directory with manifests of static pods."""
    log_rotation: LogPolicy = field(default_factory=LogPolicy)
    image_gc: ImagePolicy = field(default_factory=ImagePolicy)
    shutdown: ShutdownPolicy = field(default_factory=ShutdownPolicy)
