"""The table of a cluster's settings. Each is declared once, here or in a base of `Settings`.

From a row follow its flag of `podling up`, its key in `--config` and in `cluster.yaml`, its field
of `ClusterSpec` and of the pytest marker, and what `up` and a restore do with it. To add a setting,
append a row to the direct base of `Settings`, and read `cluster.NAME` where it takes effect.
"""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from podling.cluster.config import (
    admission_flags,
    allowed_clients,
    host_names,
    image_policy_file,
    optional_parts,
    published_ports,
    security_files,
    user_flags,
)
from podling.cluster.config import ingress_ports as local_ports
from podling.cluster.config import scheduler_config as scheduler_files
from podling.cluster.config.setting_rows import Restart, Section, one_of, rows, setting
from podling.cluster.config.substitute_settings import SubstituteSettings
from podling.cluster.config.timings import PROFILES
from podling.controlplane.apiserver.admission import configuration as admission
from podling.controlplane.apiserver.authentication import token_file
from podling.controlplane.apiserver.authentication.oidc_claims import NO_OIDC, OidcConfig
from podling.controlplane.controllers import selection
from podling.kube import versions
from podling.node.images.registry_settings import RegistrySettings

AUTO_NETWORK = "auto"
PRIVATE_NETWORK = "private"
AUTO_IDS, SUBORDINATE_IDS, SINGLE_ID = USER_IDS = "auto", "subordinate", "single"
STAND_INS_FALLBACK, STAND_INS_FIRST, STAND_INS_NEVER = STAND_INS = "fallback", "first", "never"
IF_NOT_STORED = {"stand_ins": STAND_INS_FIRST, "sleep_ignores_sigterm": False}
"""The values that keep a cluster's behavior if its `cluster.yaml` is older than these settings."""
REPLICAS_MAX = 9
HOLLOW_NODES_MAX = 20_000
DEFAULTS_WITH_ADVERTISE = {"replicas": 1, "nodes": 1, "timings": "machines"}
POD_ENCRYPTIONS = "none", "tls"


def _read_scheduler_config(path: Path | str, say: Callable[[str], None]) -> str | None:
    return scheduler_files.read(Path(path), say) if path else None


@dataclass(frozen=True, slots=True)
class CreationSettings:
    """Settings that only shape a new cluster. `cluster.yaml` has their results, such as names."""

    replicas: int = setting(
        3,
        Section.COMMON,
        "Number of control-plane replicas. Three survive the loss of one. A cluster on one "
        "machine grows or shrinks to it.",
        limits=(1, REPLICAS_MAX),
        current=lambda cluster: len(cluster.replicas),
    )
    nodes: int = setting(
        3,
        Section.COMMON,
        "Number of nodes, which run the pods. A cluster on one machine grows or shrinks to it.",
        limits=(0, 64),
        current=lambda cluster: cluster.hollow_nodes if cluster.in_memory else len(cluster.nodes),
    )
    node_names: str = setting(
        "",
        Section.CAPACITY,
        "Comma-separated names of the nodes, in place of --nodes. As in kind, each ends in "
        "-control-plane or -worker, and optionally a number (default: node-1, node-2 and so on).",
        metavar="LIST",
        check=host_names.nodes,
        current=lambda cluster: ",".join(node.name for node in cluster.nodes),
        works_in_memory=False,
    )
    timings: str = setting(
        "local",
        Section.COMMON,
        "Profile of heartbeats and timeouts: short ones for one machine, longer ones for several "
        "machines, or those of upstream Kubernetes. With --advertise, the default is 'machines'.",
        choices=sorted(PROFILES),
    )
    network: str = setting(
        AUTO_NETWORK,
        Section.COMMON,
        "Network of pods and Services. With 'loopback', each pod gets a loopback address. With a "
        "private /16, or 'private' to pick a free one, each pod gets a network namespace; without "
        "root, that needs subordinate IDs and pasta or slirp4netns. 'auto' means 'private' if you "
        "are root and it works, and otherwise 'loopback'.",
        metavar="auto|loopback|private|CIDR",
        current=lambda cluster: cluster.network if cluster.has_private_network else "loopback",
    )
    user_ids: str = setting(
        AUTO_IDS,
        Section.NETWORK,
        "User and group IDs of pods if you are not root: your ranges in /etc/subuid and "
        "/etc/subgid, or only your own ID. 'auto' gives a new cluster the ranges if they "
        "work. A stopped cluster can be switched to 'subordinate', but not back.",
        choices=USER_IDS,
        check=one_of(USER_IDS),
    )
    advertise: str = setting(
        "",
        Section.COMMON,
        "Start a cluster that other machines can join at this IP address. This machine then runs "
        "one replica and one node.",
        metavar="ADDRESS",
        current=lambda cluster: cluster.machine and cluster.machine.address,
        works_in_memory=False,
    )
    name: str = setting(
        "",
        Section.MACHINES,
        "Name of this machine; needs --advertise (default: its hostname).",
        metavar="NAME",
        current=lambda cluster: cluster.machine and cluster.machine.name,
    )
    encrypt_secrets: bool = setting(
        True,
        Section.SECURITY,
        "Encrypt Secrets in the built-in store with a generated key. For an existing cluster or an "
        "external etcd, use `podling encryption rotate`.",
    )
    encryption_provider_config: Path | None = setting(
        None,
        Section.SECURITY,
        "EncryptionConfiguration to copy into the cluster and use instead of a generated key.",
        path="file",
        works_in_memory=False,
    )
    etcd_cafile: Path | None = setting(
        None,
        Section.ETCD,
        "CA bundle that verifies the etcd servers (default: system trust store).",
        path="file",
    )
    etcd_certfile: Path | None = setting(
        None, Section.ETCD, "Client certificate to present to etcd (default: none).", path="file"
    )
    etcd_keyfile: Path | None = setting(
        None, Section.ETCD, "Private key of --etcd-certfile.", path="file"
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings(SubstituteSettings):
    """Settings that `cluster.yaml` stores under their names; `Cluster` inherits these fields."""

    in_memory: bool = setting(
        False,
        Section.COMMON,
        "Run the API server, scheduler and controllers in one process that stores nothing on disk, "
        "with simulated nodes whose pods become Ready but run no process. This is for tests.",
    )
    max_nodes: int = setting(
        0,
        Section.CAPACITY,
        "Autoscale up to N nodes while pods are unschedulable (default: no autoscaling).",
        limits=(0, 64),
        works_in_memory=False,
    )
    max_pods: int = setting(
        110,
        Section.CAPACITY,
        "Maximum number of pods on each node. Above 253, there are enough addresses for only 32 "
        "nodes, and above 509 for only 16.",
        limits=(1, 1000),
    )
    hollow_nodes: int = setting(
        0,
        Section.CAPACITY,
        "Number of simulated nodes to add. Their pods become Ready but run no process "
        "(default: none).",
        limits=(0, HOLLOW_NODES_MAX),
        restarts=Restart.HOLLOW_NODES,
    )
    controllers: str = setting(
        selection.ALL,
        Section.CONTROL_PLANE,
        "Controllers to run, such as '*,-deployment' for all but one, or '' for none.",
        metavar="LIST",
        check=selection.enabled,
        restarts=Restart.REPLICAS,
    )
    aggregation: bool = setting(
        True,
        Section.CONTROL_PLANE,
        "Forward requests to the aggregated API servers that APIService objects name.",
        restarts=Restart.REPLICAS,
    )
    api_faults: bool = setting(
        False,
        Section.MACHINES,
        "Let administrators inject faults with `podling chaos api` into this machine's replica. "
        "On a cluster of one machine, they always may.",
        restarts=Restart.REPLICAS,
    )
    scheduler_config: str = setting(
        "",
        Section.CONTROL_PLANE,
        "KubeSchedulerConfiguration file (default: the default profile of Kubernetes).",
        path="file",
        store=_read_scheduler_config,
        restarts=Restart.REPLICAS,
    )
    """The path of the file in a `ClusterSpec`, and its text in a `Cluster`."""
    enable_admission_plugins: str = setting(
        "",
        Section.CONTROL_PLANE,
        "Comma-separated admission plugins to turn on, such as AlwaysPullImages or "
        "OwnerReferencesPermissionEnforcement (default: those of Kubernetes).",
        metavar="LIST",
        repeatable=True,
        check=admission.enabled,
        restarts=Restart.REPLICAS,
    )
    disable_admission_plugins: str = setting(
        "",
        Section.CONTROL_PLANE,
        "Comma-separated admission plugins to turn off, such as PodSecurity (default: none). "
        "ServiceAccount and TaintNodesByCondition block pods unless their controllers run, so "
        "`podling up` turns them off when --controllers leaves those out.",
        metavar="LIST",
        repeatable=True,
        check=admission.disabled,
        restarts=Restart.REPLICAS,
    )
    admission_control_config_file: str = setting(
        "",
        Section.CONTROL_PLANE,
        "AdmissionConfiguration file with the defaults and exemptions of Pod Security (default: "
        "none, so only the labels of a namespace restrict its pods).",
        path="file",
        store=lambda path, _: admission_flags.read_config(path),
        restarts=Restart.REPLICAS,
    )
    """The path of the file in a `ClusterSpec`, and its self-contained text in a `Cluster`."""
    load_balancer_pool: str = setting(
        "",
        Section.NETWORK,
        "Unused addresses of this machine's network to assign to LoadBalancer Services (default: "
        "addresses that only the cluster's machines can reach).",
        metavar="CIDR",
    )
    ingress_ports: str = setting(
        "",
        Section.COMMON,
        "Ports on localhost at which Ingresses are served (default: 28000 and 29000 plus a number "
        "that differs between clusters; `podling status` prints them).",
        metavar="HTTP,HTTPS",
        check=local_ports.parse,
        restarts=Restart.NODES,
        works_in_memory=False,
    )
    publish: str = setting(
        "",
        Section.NETWORK,
        "Port of this machine to forward to a node's port, as in 8080=node-1:30080 or "
        "5353=node-1:30053/udp, or to the API, as in 16443=api. ADDRESS is 127.0.0.1 if omitted.",
        metavar="[ADDRESS:]PORT=TARGET",
        repeatable=True,
        check=published_ports.parse,
        restarts=Restart.NODES,
        works_in_memory=False,
    )
    disable: str = setting(
        "",
        Section.NETWORK,
        "Built-in part to turn off: ingress, gateway, network-policy or mesh (default: none).",
        metavar="PART",
        repeatable=True,
        check=optional_parts.parse,
        restarts=Restart.REPLICAS_AND_NODES,
    )
    registry_mirror: str = setting(
        "",
        Section.NETWORK,
        "Mirror to try first for images of REGISTRY, which is docker.io if omitted, or '*' for "
        "all registries.",
        metavar="[REGISTRY=]URL",
        repeatable=True,
        check=lambda text: RegistrySettings.parse(text, ""),
        restarts=Restart.NODES,
        works_in_memory=False,
    )
    insecure_registry: str = setting(
        "",
        Section.NETWORK,
        "Registry from which to accept any TLS certificate, or plain HTTP.",
        metavar="HOST[:PORT]",
        repeatable=True,
        check=lambda text: RegistrySettings.parse("", text),
        restarts=Restart.NODES,
        works_in_memory=False,
    )
    image_policy: str = setting(
        "",
        Section.NETWORK,
        "File that lists the allowed registries, and the cosign keys that must have signed their "
        "images (default: none, so every image may run).",
        path="file",
        store=lambda path, _: image_policy_file.read(path),
        restarts=Restart.NODES,
        works_in_memory=False,
    )
    """The path of the file in a `ClusterSpec`, and its self-contained text in a `Cluster`."""
    pod_encryption: str = setting(
        "none",
        Section.MACHINES,
        "How to encrypt pod traffic between machines in a private network. With --network "
        "loopback, it always uses TLS. All machines need the same value.",
        choices=POD_ENCRYPTIONS,
        check=one_of(POD_ENCRYPTIONS),
        restarts=Restart.NODES,
    )
    shared_volumes: str = setting(
        "",
        Section.MACHINES,
        "Directory that all machines mount at the same path. It backs the StorageClass "
        "podling-shared (default: none, so that class works only on a single machine).",
        path="directory",
        works_in_memory=False,
    )
    static_tokens: str = setting(
        "",
        Section.USERS,
        flags=(user_flags.TOKEN_AUTH_FILE,),
        read=lambda token_auth_file: user_flags.read_token_file(token_auth_file),
        check=token_file.parse,
        store=lambda text, _: token_file.hashed(text),
        restarts=Restart.REPLICAS,
    )
    """The text of a token file. Only hashes are stored, since every machine reads them."""
    oidc: OidcConfig = setting(
        NO_OIDC,
        Section.USERS,
        flags=user_flags.OIDC_FLAGS,
        read=user_flags.read_oidc,
        restarts=Restart.REPLICAS,
    )
    anonymous_auth: bool = setting(
        True,
        Section.SECURITY,
        "Let clients without credentials read the API's health and version.",
        restarts=Restart.REPLICAS,
    )
    allow_from: str = setting(
        "",
        Section.SECURITY,
        "Address range from which clients may connect to the API. The cluster's own machines and "
        "pods always may (default: every address).",
        metavar="CIDR",
        repeatable=True,
        check=allowed_clients.parse,
        restarts=Restart.REPLICAS,
    )
    tls_san: str = setting(
        "",
        Section.SECURITY,
        "Further host name or IP address for the API's certificate (default: none).",
        metavar="NAME",
        repeatable=True,
        check=host_names.of_api,
        restarts=Restart.REPLICAS,
    )
    audit_log: bool = setting(
        True,
        Section.SECURITY,
        "Write each replica's audit log to the directory `logs` of the cluster.",
        restarts=Restart.REPLICAS,
    )
    audit_policy_file: str = setting(
        "",
        Section.SECURITY,
        "Audit Policy file (default: the metadata of writes, of reads of Secrets and of access to "
        "containers).",
        path="file",
        store=security_files.audit_policy,
        restarts=Restart.REPLICAS,
        works_in_memory=False,
    )
    """The path of the file in a `ClusterSpec`, and its text in a `Cluster`."""
    audit_webhook_config_file: str = setting(
        "",
        Section.SECURITY,
        "Kubeconfig of a webhook that also receives the audit events. Every machine with a replica "
        "needs it at this path (default: none).",
        path="file",
        store=security_files.audit_webhook,
        restarts=Restart.REPLICAS,
        works_in_memory=False,
    )
    etcd_servers: str = setting(
        "",
        Section.ETCD,
        "Comma-separated URLs of an etcd cluster to use instead of the built-in store.",
        metavar="URL,...",
        works_in_memory=False,
    )
    stand_ins: str = setting(
        STAND_INS_FALLBACK,
        Section.NETWORK,
        "When to run a program of this machine in place of an official image such as postgres. "
        "'fallback' does so if the image cannot be pulled or run. With 'first', nodes without "
        "root do not try to pull it. With 'never', an image that cannot be pulled is an error.",
        choices=STAND_INS,
        check=one_of(STAND_INS),
        restarts=Restart.NODES,
    )
    sleep_ignores_sigterm: bool = setting(
        True,
        Section.NETWORK,
        "Let `sleep` in the stand-ins for busybox and alpine use its whole grace period, as it "
        "does in those images.",
        restarts=Restart.NODES,
    )
    kubernetes_version: str = setting(
        "",
        Section.COMMON,
        f"Version of Kubernetes that the API behaves as, from 1.{versions.OLDEST} to "
        f"1.{versions.NEWEST}. Controllers and nodes behave as in the newest. You can raise the "
        "version later, but not lower it (default: the newest).",
        metavar="VERSION",
        check=versions.parse,
        restarts=Restart.ALL,
    )
    feature_gates: str = setting(
        "",
        Section.CONTROL_PLANE,
        "Feature gates of the API, such as ImageVolume=true. A gate that Podling cannot switch is "
        "refused, unless it has that state anyway (default: those of the version).",
        metavar="NAME=BOOL,...",
        repeatable=True,
        check=versions.parse_gates,
        restarts=Restart.REPLICAS,
    )

    @property
    def kubernetes(self) -> versions.Version:
        gates = self.feature_gates
        is_newest = versions.parse(self.kubernetes_version).minor == versions.NEWEST
        if is_newest and not self.alpha_fields:
            gates = f"ContainerStopSignals=false,{gates}"
        return versions.parse(self.kubernetes_version, gates)


INHERITED = rows(SubstituteSettings)
# The inherited rows come last, so that the arguments of `ClusterSpec` keep their positions.
STORED = (*rows(Settings)[len(INHERITED) :], *INHERITED)
ALL = {row.name: row for row in (*rows(CreationSettings), *STORED)}
