"""Reads and writes `cluster.yaml`, which lists a cluster's processes, addresses and settings.

Every process of the cluster reads it. Ports and addresses are chosen at creation and then kept, so
that kubeconfigs and bookmarks stay valid across restarts.
"""

import contextlib
import dataclasses
import functools
import ipaddress
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import yaml

from podling.aiokit.files import input_files
from podling.aiokit.text.similar_names import nearest
from podling.cluster.config import image_policy_file, ingress_ports, subnets
from podling.cluster.config.settings import (
    HOLLOW_NODES_MAX,
    IF_NOT_STORED,
    INHERITED,
    REPLICAS_MAX,
    STORED,
    Settings,
)
from podling.cluster.config.timings import PROFILES
from podling.cluster.errors import LauncherError
from podling.cluster.private_files import write_private
from podling.controlplane.apiserver.admission import configuration as admission
from podling.controlplane.apiserver.authentication.oidc_claims import NO_OIDC, OidcConfig
from podling.kube import versions
from podling.kube.encoding import config_files
from podling.kube.objects import names
from podling.node import rootless
from podling.node.images.registry_settings import RegistrySettings

if TYPE_CHECKING:
    from _typeshed import DataclassInstance

VERSION = 1
SHIM_SUFFIX = "-shim"
STORE_SUFFIX = "-store"
REPLICA_NAMES = tuple(f"replica-{number + 1}" for number in range(REPLICAS_MAX))
HOLLOW_NODES = "hollow-nodes"
"""The name of the process that runs all hollow nodes, and of its certificate."""
HOLLOW_LABEL = "podling.io/hollow"
AGENT = "machine"
"""The name of the machine agent's process, and of its certificate."""
NETWORK = "network"
"""The name of the process that connects an ordinary user's private network to the machine."""
NETWORK_PREFIX_MAX = 24
"""A smaller network cannot be divided among Services, pods, nodes and replicas."""
PORT_MAX = 0xFFFF
_RETIRED_KEYS = ("enforces_admission", "enforces_network_policies")
"""Keys that the files of earlier releases have, and that no longer mean anything."""
START_OVER = (
    "give up the cluster's objects and images, and start over with: "
    "podling down --purge --keep-volumes"
)
REMEDY = f"restore it, or {START_OVER}"
"""The advice for a missing file. A file with a mistake should be corrected instead."""
MAKE_ROOM = (
    "save that cluster with `podling backup FILE`, and remove it with: "
    "podling down --purge --keep-volumes"
)


class ClusterFileError(LauncherError):
    """The file is missing, damaged or newer than this program; the text says what to do."""


@dataclass(frozen=True, slots=True)
class ReplicaEntry:
    """One control-plane replica."""

    name: str
    member_id: int
    """The replica's Raft member ID, which is never reused."""
    address: str
    api_port: int
    """The HTTPS port of this replica alone."""
    peer_port: int
    """The port on which the replica speaks Raft over gRPC."""
    grpc_port: int
    """The port of the gRPC API `podling.cluster.v1`, with health and reflection."""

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
    """One node of the cluster."""

    name: str
    address: str
    kubelet_port: int
    dns_port: int
    """The port of the node's DNS server: 53 if this user may bind it, as resolv.conf needs."""
    autoscaled: bool = False
    """Whether the autoscaler added this node, and so may remove it when it is idle."""


@dataclass(frozen=True, slots=True)
class MachineEntry:
    """This machine's entry in a cluster of several machines."""

    name: str
    address: str
    uid: str
    joined: bool
    """False on the machine that created the cluster."""


@dataclass(frozen=True, slots=True)
class Cluster(Settings):
    """The content of `cluster.yaml`."""

    version: int
    cluster_id: int
    """The cluster's ID, which every data directory and peer connection is checked against."""
    network: str
    """The cluster's /16: a part of the loopback network, such as 127.23.0.0/16, or a private
    one.
    """
    api_address: str
    """The loopback address at which this machine reaches any replica."""
    api_port: int
    dns_address: str
    timings: str
    """A profile of `podling.cluster.config.timings`, such as `local`."""
    replicas: tuple[ReplicaEntry, ...]
    nodes: tuple[NodeEntry, ...]
    machine: MachineEntry | None = None
    """If set, `replicas` and `nodes` are only those of this machine; the roster has the others."""
    established: bool = False
    """Whether the cluster has been Ready before. From then on, an empty data directory means that a
    replica lost its data, and it must not rejoin under its old identity.
    """
    default_ingress_class: bool = False
    """False in a cluster of a version without an Ingress controller, where another controller may
    be serving the Ingresses that have no class.
    """
    rootless_network: bool = False
    """Whether the network is an ordinary user's private one, to which the machine has no route."""
    real_images: str = ""
    """The complete names, separated by spaces, of the real images that the pods of a restored
    backup ran. No program stands in for them, also not on a machine that joins later.
    """

    @property
    def api_url(self) -> str:
        return f"https://{self.api_address}:{self.api_port}"

    @property
    def local_ingress_ports(self) -> tuple[int, int]:
        """The ports on localhost at which Ingresses are served, for HTTP and for HTTPS."""
        return ingress_ports.of(self.ingress_ports, self.api_address)

    @property
    def has_private_network(self) -> bool:
        """False if pods have loopback addresses."""
        return not self.network.startswith("127.")

    @property
    def uses_vxlan(self) -> bool:
        """Whether pod traffic between machines is left to the kernel, and so is not encrypted."""
        return self.has_private_network and self.pod_encryption == "none"

    @property
    def service_network(self) -> str:
        """The range of cluster IPs, by default the first quarter of the cluster's network."""
        first = next(ipaddress.ip_network(self.network).subnets(prefixlen_diff=2))
        return str(subnets.of_services(self.service_subnet) or first)

    @property
    def routed_service_blocks(self) -> tuple[tuple[str, str], ...]:
        """The first and last addresses of the Service range, and of the spare ones of the network,
        which ServiceCIDRs may add to it.
        """
        whole, services = map(ipaddress.ip_network, (self.network, self.service_network))
        return (str(services[0]), str(services[-1])), (str(whole[0x8400]), str(whole[0xFCFF]))

    @property
    def pod_network(self) -> str:
        """The range of pod IPs, by default the second quarter. Each node gets a part of it."""
        second = list(ipaddress.ip_network(self.network).subnets(prefixlen_diff=2))[1]
        return str(subnets.of_pods(self.pod_subnet) or second)

    @property
    def stores(self) -> tuple[ReplicaEntry, ...]:
        """The replicas that have a store."""
        return () if self.etcd_servers or self.in_memory else self.replicas

    @property
    def api_processes(self) -> tuple[str, ...]:
        """The processes that accept connections at `api_url`."""
        return (AGENT,) if self.machine else tuple(replica.name for replica in self.replicas)

    @property
    def possible_api_processes(self) -> tuple[str, ...]:
        """Like `api_processes`, with the replicas by which the cluster may yet grow."""
        return (*self.api_processes, *(() if self.machine else REPLICA_NAMES))

    @property
    def machine_dns_address(self) -> str:
        """The address at which each of several machines has its own DNS server."""
        return str(ipaddress.IPv4Network(self.network)[0xFE01])

    @property
    def node_cidr_mask_size(self) -> int:
        """The prefix length of each node's pod range: 24, or less if `max_pods` needs more
        addresses.
        """
        return subnets.node_prefix(self.max_pods)

    @property
    def load_balancer_network(self) -> str:
        """The range of LoadBalancer IPs: the pool, or else the start of the network's third
        quarter.
        """
        third = list(ipaddress.IPv4Network(self.network).subnets(prefixlen_diff=2))[2]
        return self.load_balancer_pool or str(next(third.subnets(prefixlen_diff=4)))

    @property
    def process_names(self) -> tuple[str, ...]:
        """Every process of the cluster, in the order in which they are started."""
        return (
            *([NETWORK] if self.rootless_network else []),
            *(store_of(replica.name) for replica in self.stores),
            *(replica.name for replica in self.replicas),
            *([AGENT] if self.machine else []),
            *(shim_of(node.name) for node in self.nodes),
            *(node.name for node in self.nodes),
            *([HOLLOW_NODES] if self.hollow_nodes and not self.in_memory else []),
        )

    @property
    def hollow_process(self) -> str:
        """The name of the process that runs the hollow nodes."""
        return self.replicas[0].name if self.in_memory else HOLLOW_NODES

    @property
    def registries(self) -> RegistrySettings:
        policy = image_policy_file.load(self.image_policy)
        return RegistrySettings.parse(self.registry_mirror, self.insecure_registry, policy)

    @property
    def hollow_node_names(self) -> tuple[str, ...]:
        return tuple(f"hollow-{number}" for number in range(1, self.hollow_nodes + 1))

    def forwarded_address(self, address: str) -> str:
        """Return the address at which the machine reaches a server of the cluster.

        That differs only in a rootless network, whose 10.44.a.b is forwarded from 127.x.a.b.
        """
        prefix = self.network.removesuffix("0.0/16")
        if not self.rootless_network or not address.startswith(prefix):
            return address
        return self.api_address.removesuffix("0.1") + address.removeprefix(prefix)

    def reachable_address(self, address: str) -> str:
        """Like `forwarded_address`, but unchanged for a process in the cluster's namespaces."""
        return address if rootless.is_active() else self.forwarded_address(address)

    def reachable[Entry: (ReplicaEntry, NodeEntry)](self, entry: Entry) -> Entry:
        """Return a replica or node with the address at which this process reaches it."""
        return dataclasses.replace(entry, address=self.reachable_address(entry.address))

    def replica(self, name: str) -> ReplicaEntry:
        return _named(self.replicas, name)

    def node(self, name: str) -> NodeEntry:
        return _named(self.nodes, name)


def store_of(replica: str) -> str:
    """Return the name of the replica's store process, which holds its data and runs Raft."""
    return f"{replica}{STORE_SUFFIX}"


def shim_of(node: str) -> str:
    """Return the name of the node's shim process, which owns the processes of its pods."""
    return f"{node}{SHIM_SUFFIX}"


def member_of(process: str) -> str:
    """Return the replica or node that a process belongs to, as users name it in commands."""
    return process.removesuffix(STORE_SUFFIX).removesuffix(SHIM_SUFFIX)


_PARSERS: dict[str, Callable[[str], object]] = {
    **dict.fromkeys(("address", "api_address", "dns_address"), ipaddress.ip_address),
    "network": ipaddress.ip_network,
    "image_policy": image_policy_file.load,
    "admission_control_config_file": admission.pod_security,
    **{row.name: row.check for row in STORED if row.check},
}
"""For each key, a function that raises ValueError if its value is wrong."""


def _named[Entry: (ReplicaEntry, NodeEntry)](entries: tuple[Entry, ...], name: str) -> Entry:
    for entry in entries:
        if entry.name == name:
            return entry
    known = ", ".join(entry.name for entry in entries) or "none"
    raise ClusterFileError(f"the cluster has no {name!r}; it has: {known}")


def load(path: Path) -> Cluster:
    """Read the file; raises ClusterFileError."""
    try:
        return _parse_unless_known(input_files.read(path), str(path))
    except FileNotFoundError:
        raise ClusterFileError(
            f"no cluster in {path.parent} (there is no {path.name}); make one with: podling up"
        ) from None
    except OSError as error:
        raise ClusterFileError(f"cannot read {path}: {error.strerror}") from error


def load_or_copy(path: Path, say: Callable[[str], None]) -> Cluster:
    """Read the file, or its copy if it is damaged. Raises ClusterFileError."""
    try:
        return load(path)
    except ClusterFileError as error:
        if not (isinstance(error.__cause__, ValueError) and copy_of(path).exists()):
            raise
        say(f"warning: {error}. That copy is used meanwhile")
        return load(copy_of(path))


def copy_of(path: Path) -> Path:
    return path.parent / "run" / "last-settings.yaml"


def note_start(cluster: Cluster, path: Path) -> Cluster:
    """Mark a cluster that has started as established, and copy its file if the disk allows it."""
    if not cluster.established:
        cluster = dataclasses.replace(cluster, established=True)
        save(cluster, path)
    with contextlib.suppress(OSError):
        write_private(copy_of(path), input_files.read(path))
    return cluster


@functools.lru_cache(maxsize=1)
def _parse_unless_known(text: bytes, path: str) -> Cluster:
    """A starting cluster's processes load the file many times, and inherit this result."""
    return parse(text, path)


def parse(text: str | bytes, path: str, *, ignore_unknown: bool = False) -> Cluster:
    """Parse the text of the cluster file at `path`. Raises ClusterFileError.

    `ignore_unknown` is for the file of another machine, which may run the next release.
    """
    try:
        if isinstance(text, bytes):  # A machine that joins gets the file as text.
            text = config_files.decode(text)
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
        remedy = "correct it, or restore it from a copy of this machine's own"
        if (copy := copy_of(Path(path))).exists():
            remedy += f", such as {copy} from the last `podling up`"
        raise ClusterFileError(f"{path} is damaged ({error}); {remedy}") from error
    return cluster


def _cluster(content: dict[str, Any]) -> Cluster:
    """Build a Cluster from parsed YAML. Raises ValueError, which names the key."""
    content = {key: value for key, value in content.items() if key not in _RETIRED_KEYS}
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
    return _build(Cluster, IF_NOT_STORED | content | parts, "")


def _build[Part: "DataclassInstance"](part: type[Part], content: Any, prefix: str) -> Part:
    """Build one dataclass from a map. `prefix` is its path in error messages, such as
    `nodes[0].`.
    """
    if not isinstance(content, dict):
        raise ValueError(f"{prefix.rstrip('.')} must be a map")
    fields = {field.name: field for field in dataclasses.fields(part)}
    for key, value in content.items():
        if key not in fields:
            hint = f"; did you mean {near}?" if (near := nearest(key, fields)) else ""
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
    """Raise ValueError for values that would otherwise crash processes with less clear errors."""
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
    versions.parse(cluster.kubernetes_version, cluster.feature_gates)


def save(cluster: Cluster, path: Path) -> None:
    """Replace the file atomically, so that readers see either the old or the new content."""
    content = dataclasses.asdict(cluster) | {
        "replicas": [dataclasses.asdict(entry) for entry in cluster.replicas],
        "nodes": [dataclasses.asdict(entry) for entry in cluster.nodes],
    }
    for row in STORED:  # Inherited fields come first, but the version and addresses should.
        content[row.name] = content.pop(row.name)
    for row in INHERITED:
        if content[row.name] == row.default:
            del content[row.name]
    dumper = getattr(yaml, "CSafeDumper", yaml.SafeDumper)
    write_private(path, yaml.dump(content, Dumper=dumper, sort_keys=False), durable=True)
