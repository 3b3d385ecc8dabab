"""What an API server is configured with, and what it is handed."""

from dataclasses import dataclass, field
from random import Random
from typing import Protocol

from prometheus_client import CollectorRegistry

from podling.aiokit.clock import WallClock
from podling.aiokit.ids import IdSource
from podling.aiokit.tasks import OnDeath
from podling.controlplane.apiserver.authentication.config import (
    AuthenticationConfig,
)
from podling.controlplane.apiserver.heavy_work import HeavyWork
from podling.controlplane.apiserver.rest.handlers.logs import NodeLogs, NodeStreams
from podling.controlplane.apiserver.rest.handlers.proxy import ProxyClient
from podling.controlplane.apiserver.rest.in_flight import InFlightConfig
from podling.controlplane.apiserver.rest.paths import StoreReports
from podling.controlplane.apiserver.server_leases.component_pods import ReplicaComponents
from podling.controlplane.apiserver.server_leases.lease_keys import Endpoint
from podling.controlplane.apiserver.server_leases.own_lease import LeaseTimings
from podling.controlplane.apiserver.watch_cache.watch_cache import WatchCacheConfig


@dataclass(frozen=True, slots=True)
class ApiCoreConfig:
    """Everything that is chosen outside."""

    podling_version: str
    service_range: str
    """Of cluster addresses, such as `127.5.0.0/18`."""
    cluster_dns: str = field(default="", kw_only=True)
    """The address of the Service `kube-system/kube-dns`; empty: it is not created."""
    client_ca: str = field(default="", kw_only=True)
    """The CA bundle (PEM) that verifies client certificates, to publish; empty: there is none."""
    advertised: Endpoint | None = None
    """The advertised endpoint, for the Service `kubernetes`; None: it is not advertised."""
    components: ReplicaComponents | None = None
    """What is shown as pods in `kube-system`, besides."""
    authentication: AuthenticationConfig = field(default_factory=AuthenticationConfig)
    disabled_plugins: frozenset[str] = frozenset()
    """Admission plug-ins that are left out (--disable-admission-plugins)."""
    server_lease: LeaseTimings = field(default_factory=LeaseTimings)
    not_ready_toleration_seconds: int = 300
    unreachable_toleration_seconds: int = 300
    """How long a pod stays on a node that is gone, unless it says otherwise (upstream:
    --default-not-ready-toleration-seconds and its sibling)."""
    event_ttl_seconds: int = 3600
    """How long Events are kept (--event-ttl)."""
    bootstrap_seconds: float = 10.0
    """Between two looks whether the system's own objects are there (upstream: 10 s for the Service
    `kubernetes`, 60 s for the namespaces)."""
    compaction_seconds: float = 300.0
    """How much history is kept for lists and watches that go on; 0: all of it
    (--etcd-compaction-interval)."""
    allow_loopback_endpoints: bool = True
    """Pods may have addresses in 127.0.0.0/8."""
    watch_buffer_bytes: int = 16 << 20
    """What may wait for one watching client before it is cut off."""
    values_max: int = 125_000
    """The most JSON values in a stored object, defaults included; a dense CRD of 1.5 MiB has
    110,000. A request body may have more, so that any object that was read can be sent back."""
    in_flight: InFlightConfig = field(default_factory=InFlightConfig)
    watch_cache: WatchCacheConfig = field(default_factory=WatchCacheConfig)


class NodeClient(NodeLogs, NodeStreams, ProxyClient, Protocol):
    """The clients and services that this server depends on."""


@dataclass(frozen=True, slots=True)
class ApiCoreDependencies:
    """What is outside of the server and comes in through its constructor."""

    clock: WallClock
    ids: IdSource
    rng: Random
    metrics: CollectorRegistry
    nodes: NodeClient
    """Requests logs and streams from kubelets, and connects to the backends of `/proxy`."""
    on_death: OnDeath
    """Called when a task dies that the server cannot run without."""
    store: StoreReports = field(default_factory=StoreReports)
    """For /debug/state and /metrics."""
    heavy: HeavyWork = field(default_factory=HeavyWork)
