"""`cluster.yaml`: what the cluster consists of, and where each part listens.

It is written once, when the cluster is made, and read by every process of it. Ports and addresses
are chosen then and kept, so that kubeconfigs and bookmarks stay good over restarts.
"""

import dataclasses
import ipaddress
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

import yaml

from podling.controlplane.apiserver.authentication import token_file
from podling.controlplane.apiserver.authentication.oidc_claims import NO_OIDC, OidcConfig
from podling.controlplane.controllers import selection
from podling.kube.objects import names
from podling.launcher.errors import LauncherError
from podling.launcher.private_files import write_private
from podling.launcher.timings import PROFILES
from podling.node.images.registry_settings import RegistrySettings

VERSION = 1
SHIM_SUFFIX = "-shim"
STORE_SUFFIX = "-store"
HOLLOW_NODES = "hollow-nodes"
"""The process of all hollow nodes, and its identity."""
HOLLOW_LABEL = "podling.io/hollow"
HOLLOW_NODES_MAX = 20_000
AGENT = "machine"
"""The agent of a machine in a cluster that has several, and its identity."""
NETWORK_PREFIX_MAX = 24
"""A smaller network cannot be parted into services, pods, nodes and replicas."""
PORT_MAX = 0xFFFF
LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
"""Every process reads the file when it starts; the one in C is ten times as quick."""
REMEDY = "restore it, or start over with: podling down --purge"


class ClusterFileError(LauncherError):
    """The file is missing, damaged or newer than this program; the text says what to do."""


@dataclass(frozen=True, slots=True)
class ReplicaEntry:
    """One control-plane replica."""

    name: str
    member_id: int
    """Its identity in Raft; never used again for another."""
    address: str
    api_port: int
    """HTTPS, for those who want just this replica."""
    peer_port: int
    """Raft over gRPC."""
    grpc_port: int
    """`podling.cluster.v1`, health and reflection."""

    @property
    def api_url(self) -> str:
        return f"https://{self.address}:{self.api_port}"

    @property
    def peer_url(self) -> str:
        return f"https://{self.address}:{self.peer_port}"

    @property
    def etcd_socket(self) -> str:
        """The name of the socket on which its store serves etcd's API (`Layout.socket`)."""
        return f"{self.name}-etcd"


@dataclass(frozen=True, slots=True)
class NodeEntry:
    """One node agent."""

    name: str
    address: str
    kubelet_port: int
    dns_port: int
    """53 where this user may bind it, so that a resolver file can name the address alone."""
    autoscaled: bool = False
    """Whether it came because pods did not fit, and goes when it has nothing to do."""


@dataclass(frozen=True, slots=True)
class MachineEntry:
    """This machine, in a cluster that has several."""

    name: str
    address: str
    uid: str
    joined: bool
    """False on the machine that began the cluster."""


@dataclass(frozen=True, slots=True)
class Cluster:
    """The content of `cluster.yaml`."""

    version: int
    cluster_id: int
    """Bound into every replica's data directory and every peer connection."""
    network: str
    """The cluster's own part of the loopback network, such as 127.23.0.0/16, or a private one."""
    api_address: str
    """Where any replica answers on this machine; always a loopback address."""
    api_port: int
    dns_address: str
    timings: str
    """A profile of `podling.launcher.timings`, such as `local`."""
    replicas: tuple[ReplicaEntry, ...]
    nodes: tuple[NodeEntry, ...]
    max_nodes: int = 0
    """Nodes that the autoscaler may have, those of the beginning included; 0: none are added."""
    max_pods: int = 110
    """Of each node."""
    hollow_nodes: int = 0
    """Simulated nodes, all in one process."""
    scheduler_config: str = ""
    """The text of a KubeSchedulerConfiguration; empty: the default profile."""
    controllers: str = selection.ALL
    """Which of them run, as kube-controller-manager's `--controllers` says it."""
    static_tokens: str = ""
    """The text of a token file, with hashes for tokens: every machine that joins reads it."""
    oidc: OidcConfig = NO_OIDC
    machine: MachineEntry | None = None
    """If set, `replicas` and `nodes` are only those of this machine; the roster has the others."""
    shared_volumes: str = ""
    """A folder that all machines mount, for the shared StorageClass."""
    etcd_servers: str = ""
    """URLs, with commas between them, of an etcd that takes the place of the replicas' stores."""
    load_balancer_pool: str = ""
    """Addresses of the machines' network for Services of type LoadBalancer."""
    registry_mirror: str = ""
    insecure_registry: str = ""
    """Both as `RegistrySettings.parse` takes them."""
    established: bool = False
    """Whether all was Ready once. From then on each replica has a log, and an empty data directory
    is a loss, which must not take part under the old name."""

    @property
    def api_url(self) -> str:
        return f"https://{self.api_address}:{self.api_port}"

    @property
    def has_private_network(self) -> bool:
        """False if pods have loopback addresses."""
        return not self.network.startswith("127.")

    @property
    def service_network(self) -> str:
        """The lower quarter of the cluster's network."""
        return str(next(ipaddress.ip_network(self.network).subnets(prefixlen_diff=2)))

    @property
    def pod_network(self) -> str:
        """The second quarter; each node is assigned a part of it."""
        return str(list(ipaddress.ip_network(self.network).subnets(prefixlen_diff=2))[1])

    @property
    def stores(self) -> tuple[ReplicaEntry, ...]:
        """The replicas that have a store."""
        return () if self.etcd_servers else self.replicas

    @property
    def api_processes(self) -> tuple[str, ...]:
        """The processes that accept connections at `api_url`."""
        return (AGENT,) if self.machine else tuple(replica.name for replica in self.replicas)

    @property
    def node_cidr_mask_size(self) -> int:
        """24, or less where a node's pods need more addresses."""
        return min(24, 32 - (self.max_pods + 2).bit_length())

    @property
    def load_balancer_network(self) -> str:
        """Without a pool, the start of the third quarter: only the cluster's machines reach it."""
        third = list(ipaddress.IPv4Network(self.network).subnets(prefixlen_diff=2))[2]
        return self.load_balancer_pool or str(next(third.subnets(prefixlen_diff=4)))

    @property
    def process_names(self) -> tuple[str, ...]:
        """Every process of the cluster, in the order in which they are started."""
        return (
            *(store_of(replica.name) for replica in self.stores),
            *(replica.name for replica in self.replicas),
            *([AGENT] if self.machine else []),
            *(shim_of(node.name) for node in self.nodes),
            *(node.name for node in self.nodes),
            *([HOLLOW_NODES] if self.hollow_nodes else []),
        )

    @property
    def registries(self) -> RegistrySettings:
        return RegistrySettings.parse(self.registry_mirror, self.insecure_registry)

    @property
    def hollow_node_names(self) -> tuple[str, ...]:
        return tuple(f"hollow-{number}" for number in range(1, self.hollow_nodes + 1))

    def replica(self, name: str) -> ReplicaEntry:
        return _named(self.replicas, name)

    def node(self, name: str) -> NodeEntry:
        return _named(self.nodes, name)


def store_of(replica: str) -> str:
    """The process that has the replica's data, and agrees with the others."""
    return f"{replica}{STORE_SUFFIX}"


def shim_of(node: str) -> str:
    """The process that owns the pods of that node."""
    return f"{node}{SHIM_SUFFIX}"


def member_of(process: str) -> str:
    """The replica or node that the process belongs to: what people start, stop and break."""
    return process.removesuffix(STORE_SUFFIX).removesuffix(SHIM_SUFFIX)


Entry = TypeVar("Entry", ReplicaEntry, NodeEntry)


def _named(entries: tuple[Entry, ...], name: str) -> Entry:
    for entry in entries:
        if entry.name == name:
            return entry
    known = ", ".join(entry.name for entry in entries) or "none"
    raise ClusterFileError(f"the cluster has no {name!r}; it has: {known}")


def load(path: Path) -> Cluster:
    """Read the file; raises ClusterFileError."""
    try:
        return parse(path.read_text(), str(path))
    except FileNotFoundError:
        raise ClusterFileError(
            f"no cluster in {path.parent} (there is no {path.name}); make one with: podling up"
        ) from None
    except (OSError, UnicodeDecodeError, yaml.YAMLError) as error:
        raise ClusterFileError(f"cannot read {path}: {error}; {REMEDY}") from error


def parse(text: str, path: str, *, ignore_unknown: bool = False) -> Cluster:
    """The content of the file at `path`; raises ClusterFileError or YAMLError.

    `ignore_unknown` is for the file of another machine, which may run the next release.
    """
    content = yaml.load(text, Loader=LOADER)
    try:
        version = content["version"]
        if version != VERSION:
            raise ClusterFileError(
                f"{path} has version {version}, this Podling knows {VERSION}: use a matching one"
            )
        if ignore_unknown:
            content = {key: content[key] for key in content.keys() & Cluster.__dataclass_fields__}
        cluster = Cluster(
            **{
                **content,
                "replicas": tuple(ReplicaEntry(**entry) for entry in content["replicas"]),
                "nodes": tuple(NodeEntry(**entry) for entry in content["nodes"]),
                "machine": MachineEntry(**content["machine"]) if content.get("machine") else None,
                "oidc": _oidc(**content["oidc"]) if content.get("oidc") else NO_OIDC,
            }
        )
        _check(cluster)
    except (KeyError, TypeError, ValueError) as error:
        raise ClusterFileError(f"{path} is damaged ({error}); {REMEDY}") from error
    return cluster


def _oidc(signing_algs: Sequence[str], **others: Any) -> OidcConfig:
    return OidcConfig(signing_algs=tuple(signing_algs), **others)


def _check(cluster: Cluster) -> None:
    """Raises ValueError: processes would die of it one by one, and less clearly."""
    entries: list[ReplicaEntry | NodeEntry] = [*cluster.replicas, *cluster.nodes]
    for part in (cluster, *entries, *([cluster.machine] if cluster.machine else [])):
        _check_fields(part)
    known = [entry.name for entry in entries]
    for name in known:
        # Names become names of files, too.
        if names.dns_subdomain_errors(name) or known.count(name) > 1:
            raise ValueError(f"{name!r} cannot be a name")
    if not cluster.replicas and cluster.machine is None:
        raise ValueError("there is no replica")
    if not 0 <= cluster.hollow_nodes <= HOLLOW_NODES_MAX:
        raise ValueError(f"hollow_nodes cannot be {cluster.hollow_nodes}")
    selection.enabled(cluster.controllers)
    RegistrySettings.parse(cluster.registry_mirror, cluster.insecure_registry)
    token_file.parse(cluster.static_tokens)
    if cluster.max_pods < 1:
        raise ValueError(f"max_pods cannot be {cluster.max_pods}")
    if cluster.timings not in PROFILES:
        raise ValueError(f"timings {cluster.timings!r} are none of {', '.join(sorted(PROFILES))}")
    if ipaddress.ip_network(cluster.network).prefixlen > NETWORK_PREFIX_MAX:
        raise ValueError(f"network {cluster.network} is too small")


def _check_fields(part: Cluster | MachineEntry | ReplicaEntry | NodeEntry) -> None:
    for field in dataclasses.fields(part):
        value = getattr(part, field.name)
        if field.type in (int, str, bool) and type(value) is not field.type:
            raise ValueError(f"{field.name} cannot be {value!r}")
        if field.name.endswith("port") and not 0 < value <= PORT_MAX:
            raise ValueError(f"{field.name} cannot be {value!r}")
        if field.name.endswith("address"):
            ipaddress.ip_address(value)


def save(cluster: Cluster, path: Path) -> None:
    """Write the file in one step: readers see the old or the new one."""
    content = dataclasses.asdict(cluster) | {
        "replicas": [dataclasses.asdict(entry) for entry in cluster.replicas],
        "nodes": [dataclasses.asdict(entry) for entry in cluster.nodes],
    }
    write_private(path, yaml.safe_dump(content, sort_keys=False), durable=True)
