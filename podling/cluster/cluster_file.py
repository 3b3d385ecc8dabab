"""`cluster.yaml`: what the cluster consists of, and where each part listens.

It is written once, when the cluster is made, and read by every process of it. Ports and addresses
are chosen then and kept, so that kubeconfigs and bookmarks stay good over restarts.
"""

import dataclasses
import difflib
import ipaddress
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import yaml

from podling.cluster.errors import LauncherError
from podling.cluster.private_files import write_private
from podling.cluster.settings import HOLLOW_NODES_MAX, STORED, Settings
from podling.cluster.timings import PROFILES
from podling.controlplane.apiserver.authentication.oidc_claims import NO_OIDC, OidcConfig
from podling.kube.encoding import config_files
from podling.kube.objects import names
from podling.node.images.registry_settings import RegistrySettings

if TYPE_CHECKING:
    from _typeshed import DataclassInstance

VERSION = 1
SHIM_SUFFIX = "-shim"
STORE_SUFFIX = "-store"
HOLLOW_NODES = "hollow-nodes"
"""The process of all hollow nodes, and its identity."""
HOLLOW_LABEL = "podling.io/hollow"
AGENT = "machine"
"""The agent of a machine in a cluster that has several, and its identity."""
NETWORK_PREFIX_MAX = 24
"""A smaller network cannot be parted into services, pods, nodes and replicas."""
PORT_MAX = 0xFFFF
REMEDY = "restore it, or start over with: podling down --purge"
"""For a file that is lost. One that has a mistake is to be corrected."""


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
class Cluster(Settings):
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
    """A profile of `podling.cluster.timings`, such as `local`."""
    replicas: tuple[ReplicaEntry, ...]
    nodes: tuple[NodeEntry, ...]
    machine: MachineEntry | None = None
    """If set, `replicas` and `nodes` are only those of this machine; the roster has the others."""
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
Part = TypeVar("Part", bound="DataclassInstance")

_PARSERS: dict[str, Callable[[str], object]] = {
    **dict.fromkeys(("address", "api_address", "dns_address"), ipaddress.ip_address),
    "network": ipaddress.ip_network,
    **{row.name: row.check for row in STORED if row.check},
}
"""What raises ValueError for a wrong value of each key."""


def _named(entries: tuple[Entry, ...], name: str) -> Entry:
    for entry in entries:
        if entry.name == name:
            return entry
    known = ", ".join(entry.name for entry in entries) or "none"
    raise ClusterFileError(f"the cluster has no {name!r}; it has: {known}")


def load(path: Path) -> Cluster:
    """Read the file; raises ClusterFileError."""
    try:
        return parse(path.read_bytes(), str(path))
    except FileNotFoundError:
        raise ClusterFileError(
            f"no cluster in {path.parent} (there is no {path.name}); make one with: podling up"
        ) from None
    except OSError as error:
        raise ClusterFileError(f"cannot read {path}: {error.strerror}") from error


def parse(text: str | bytes, path: str, *, ignore_unknown: bool = False) -> Cluster:
    """The content of the file at `path`; raises ClusterFileError.

    `ignore_unknown` is for the file of another machine, which may run the next release.
    """
    try:
        content = config_files.parse(text, config_files.unambiguous)
        if not isinstance(content, dict):
            raise ValueError("it is empty" if content is None else "it is not a map")
        version = content.get("version")
        if type(version) is not int:
            raise ValueError("version must be a number, without quotes")
        if version != VERSION:
            raise ClusterFileError(
                f"{path} has version {version}, this Podling knows {VERSION}: use a matching one"
            )
        if ignore_unknown:
            content = {key: content[key] for key in content.keys() & Cluster.__dataclass_fields__}
        cluster = _cluster(content)
        _check(cluster)
    except ValueError as error:
        remedy = "correct it, or restore it from a copy"
        raise ClusterFileError(f"{path} is damaged ({error}); {remedy}") from error
    return cluster


def _cluster(content: dict[str, Any]) -> Cluster:
    """Raises ValueError, which names the key."""
    parts: dict[str, Any] = {"machine": None, "oidc": NO_OIDC}
    for key, entry_type in ("replicas", ReplicaEntry), ("nodes", NodeEntry):
        if not isinstance(content.get(key), list):
            raise ValueError(f"{key} must be a list")
        entries = enumerate(content[key])
        parts[key] = tuple(_build(entry_type, each, f"{key}[{at}].") for at, each in entries)
    if content.get("machine"):
        parts["machine"] = _build(MachineEntry, content["machine"], "machine.")
    if content.get("oidc"):
        oidc = _build(OidcConfig, content["oidc"], "oidc.")
        algorithms: object = oidc.signing_algs
        if not isinstance(algorithms, list | tuple) or not isinstance(oidc.required_claims, dict):
            raise ValueError("oidc.signing_algs must be a list, and oidc.required_claims a map")
        parts["oidc"] = dataclasses.replace(oidc, signing_algs=tuple(algorithms))
    return _build(Cluster, content | parts, "")


def _build(part: type[Part], content: Any, prefix: str) -> Part:
    """`prefix` is the way to its keys, such as `nodes[0].`."""
    if not isinstance(content, dict):
        raise ValueError(f"{prefix.rstrip('.')} must be a map")
    fields = {field.name: field for field in dataclasses.fields(part)}
    for key, value in content.items():
        if key not in fields:
            hint = "".join(f"; is it {each}?" for each in difflib.get_close_matches(key, fields, 1))
            raise ValueError(f"unknown key {prefix}{key}{hint}")
        wanted = fields[key].type
        wrong_type = wanted in (int, str, bool) and type(value) is not wanted
        if wrong_type or (key.endswith("port") and not 0 < value <= PORT_MAX):
            raise ValueError(f"{prefix}{key} cannot be {value!r}")
        if key in _PARSERS:
            try:
                _PARSERS[key](value)
            except ValueError as error:
                raise ValueError(f"{prefix}{key}: {error}") from None
    for key, field in fields.items():
        if key not in content and field.default is field.default_factory:  # Both are MISSING.
            raise ValueError(f"{prefix}{key} is missing")
    return part(**content)


def _check(cluster: Cluster) -> None:
    """Raises ValueError: processes would die of it one by one, and less clearly."""
    entries: list[ReplicaEntry | NodeEntry] = [*cluster.replicas, *cluster.nodes]
    known = [entry.name for entry in entries]
    for name in known:
        # Names become names of files, too.
        if names.dns_subdomain_errors(name) or known.count(name) > 1:
            raise ValueError(f"{name!r} cannot be a name")
    if not cluster.replicas and cluster.machine is None:
        raise ValueError("there is no replica")
    if not 0 <= cluster.hollow_nodes <= HOLLOW_NODES_MAX:
        raise ValueError(f"hollow_nodes cannot be {cluster.hollow_nodes}")
    if cluster.max_pods < 1:
        raise ValueError(f"max_pods cannot be {cluster.max_pods}")
    if cluster.timings not in PROFILES:
        raise ValueError(f"timings {cluster.timings!r} are none of {', '.join(sorted(PROFILES))}")
    if ipaddress.ip_network(cluster.network).prefixlen > NETWORK_PREFIX_MAX:
        raise ValueError(f"network {cluster.network} is too small")


def save(cluster: Cluster, path: Path) -> None:
    """Write the file in one step: readers see the old or the new one."""
    content = dataclasses.asdict(cluster) | {
        "replicas": [dataclasses.asdict(entry) for entry in cluster.replicas],
        "nodes": [dataclasses.asdict(entry) for entry in cluster.nodes],
    }
    for row in STORED:  # Inherited fields come first, but the version and addresses should.
        content[row.name] = content.pop(row.name)
    write_private(path, yaml.safe_dump(content, sort_keys=False), durable=True)
