"""A new cluster: what is asked for, and the `cluster.yaml` that comes of it."""

import contextlib
import random
import socket
import ssl
from dataclasses import dataclass, replace
from pathlib import Path

from podling.aiokit import ids
from podling.cluster import addresses, cluster_file, etcd_urls, membership, roster
from podling.cluster.cluster_file import Cluster
from podling.cluster.cluster_network import AUTO, ClusterNetwork, check_pool
from podling.cluster.errors import LauncherError
from podling.cluster.layout import ETCD_FILES, Layout
from podling.cluster.private_files import write_private
from podling.cluster.roster import Machine, Roster
from podling.controlplane.apiserver.authentication import token_file
from podling.controlplane.apiserver.authentication.oidc_claims import OidcConfig
from podling.controlplane.controllers import selection
from podling.kube.objects import own_volumes


@dataclass(frozen=True, slots=True)
class ClusterSpec:
    """How a cluster is made where there is none yet."""

    replicas: int = 3
    nodes: int = 3
    timings: str = "local"
    max_nodes: int = 0
    max_pods: int = 110
    network: str = AUTO
    """See `ClusterNetwork.choose`."""
    load_balancer_pool: str = ""
    hollow_nodes: int | None = None
    """Also changes a cluster that exists; None: as many as it has."""
    scheduler_config: Path | str | None = None
    """The path of a KubeSchedulerConfiguration; also changes a cluster that exists."""
    controllers: str | None = None
    """Such as `*,-deployment`; empty: none run. Also changes a cluster that exists."""
    static_tokens: str | None = None
    """The text of a token file; empty: none. Also changes a cluster that exists."""
    oidc: OidcConfig | None = None
    """Where users sign in; also changes a cluster that exists."""
    advertise: str = ""
    """The address at which other machines reach this one; empty: none can join."""
    name: str = ""
    """Of this machine; empty: its hostname."""
    shared_volumes: str = ""
    etcd_servers: str = ""
    etcd_cafile: Path | None = None
    etcd_certfile: Path | None = None
    etcd_keyfile: Path | None = None
    registry_mirror: str | None = None
    insecure_registry: str | None = None
    """Both as `RegistrySettings.parse` takes them; they also change a cluster that exists."""

    def __post_init__(self) -> None:
        try:
            selection.enabled(self.controllers or "")
        except ValueError as error:
            raise LauncherError(f"--controllers: {error}") from None
        try:
            token_file.parse(self.static_tokens or "")
        except ValueError as error:
            raise LauncherError(f"static_tokens: {error}") from None


def design(
    spec: ClusterSpec, rng: random.Random, network: ClusterNetwork, former: Cluster | None = None
) -> tuple[Cluster, socket.socket]:
    """The cluster and its API listener; `former`: the one it is restored from. LauncherError."""
    _validate(spec)
    chosen = network.choose(spec.network) if former is None else network.prove(former.network)
    cluster, listener = addresses.design(
        spec.replicas, spec.nodes, spec.timings, rng, ids.random_u64, former, chosen
    )
    cluster = replace(
        cluster,
        max_nodes=spec.max_nodes,
        max_pods=spec.max_pods,
        load_balancer_pool=spec.load_balancer_pool,
        etcd_servers=spec.etcd_servers,
        shared_volumes=spec.shared_volumes,
    )
    with contextlib.ExitStack() as undo:
        undo.enter_context(listener)
        if spec.advertise:
            machine = _first_machine(spec, ids.random_uuid(), ids.random_u64())
            membership.validate(machine)
            with membership.listening(machine, store=not spec.etcd_servers):
                cluster = membership.on_machine(cluster, machine, joined=False)
        undo.pop_all()
    return cluster, listener


def create(layout: Layout, cluster: Cluster, spec: ClusterSpec) -> None:
    """Write the files of a cluster that was designed; with the last one it exists."""
    sources = spec.etcd_cafile, spec.etcd_certfile, spec.etcd_keyfile
    for name, source in zip(ETCD_FILES, sources, strict=True):
        if source is not None:
            write_private(layout.pki / name, source.read_bytes(), durable=True)
    if spec.shared_volumes:
        Path(spec.shared_volumes, own_volumes.SHARED).mkdir(exist_ok=True)
    if cluster.machine is not None:
        first = _first_machine(spec, cluster.machine.uid, cluster.replicas[0].member_id)
        roster.save(Roster(cluster.cluster_id, (first,)), layout)
    cluster_file.save(cluster, layout.cluster_file)


def _first_machine(spec: ClusterSpec, uid: str, member_id: int) -> Machine:
    name, role = spec.name or membership.default_name(), "both" if spec.nodes else "replica"
    return Machine(name, spec.advertise, uid, role, member_id)


def _validate(spec: ClusterSpec) -> None:
    check_pool(spec.load_balancer_pool)
    if spec.advertise and (spec.replicas > 1 or spec.nodes > 1 or spec.max_nodes):
        raise LauncherError(
            "with --advertise a machine has one replica, so that it never holds a majority, and "
            "one node at most: add more with `podling join`"
        )
    if spec.name and not spec.advertise:
        raise LauncherError("--name is for a machine among others: give --advertise, too")
    _validate_etcd(spec)


def _validate_etcd(spec: ClusterSpec) -> None:
    if len({url.secure for url in etcd_urls.parse("etcd-servers", spec.etcd_servers)}) > 1:
        raise LauncherError("--etcd-servers must all be https, or all http")
    if bool(spec.etcd_certfile) != bool(spec.etcd_keyfile):
        raise LauncherError("--etcd-certfile and --etcd-keyfile must be given together")
    if (spec.etcd_cafile or spec.etcd_certfile) and not spec.etcd_servers.startswith("https:"):
        raise LauncherError("certificates for etcd need --etcd-servers with https:// URLs")
    context, flags = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), "--etcd-cafile"
    try:
        if spec.etcd_cafile:
            context.load_verify_locations(spec.etcd_cafile)
        if spec.etcd_certfile:
            flags = "--etcd-certfile and --etcd-keyfile"
            context.load_cert_chain(spec.etcd_certfile, spec.etcd_keyfile, password="")
    except ssl.SSLError as error:
        raise LauncherError(f"cannot use {flags} ({error.reason or 'not PEM'})") from None
