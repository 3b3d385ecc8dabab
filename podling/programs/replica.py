"""The process of one replica: API server, scheduler and controllers. Its store runs separately."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from functools import partial

from prometheus_client import CollectorRegistry, ProcessCollector

from podling import __version__
from podling.admin.agent.remote_volumes import RemoteVolumes
from podling.aiokit import components, ids
from podling.aiokit.clock import system_wall_clock
from podling.aiokit.collector import ScheduledCollector
from podling.aiokit.components import Component, Shutdown
from podling.aiokit.loop_lag import LoopLag
from podling.cluster import addresses, admission_flags, credentials, roster, security_files
from podling.cluster.allowed_clients import AllowedClients
from podling.cluster.cluster_file import Cluster, ReplicaEntry, store_of
from podling.cluster.layout import Layout
from podling.cluster.roster_watch import RosterWatch
from podling.cluster.timings import PROFILES
from podling.controlplane.apiserver.admission import configuration as admission
from podling.controlplane.apiserver.api_core_config import ApiCoreConfig
from podling.controlplane.apiserver.api_server import (
    ApiServer,
    ApiServerConfig,
    ApiServerDependencies,
)
from podling.controlplane.apiserver.authentication import token_file
from podling.controlplane.apiserver.authentication.config import AuthenticationConfig
from podling.controlplane.apiserver.authentication.service_accounts import ServiceAccountConfig
from podling.controlplane.apiserver.discovery import issuer
from podling.controlplane.apiserver.encryption.keyring import EncryptionFile
from podling.controlplane.apiserver.frontends.grpc.server import (
    ClusterReport,
    GrpcServer,
    GrpcServerConfig,
)
from podling.controlplane.apiserver.frontends.http_server import HttpServerConfig, TlsFiles
from podling.controlplane.apiserver.frontends.inprocess_transport import InProcessTransport
from podling.controlplane.apiserver.resources.built_in import built_in
from podling.controlplane.apiserver.rest.handlers.node_client import KubeletClientFiles
from podling.controlplane.apiserver.rest.paths import StoreReports
from podling.controlplane.apiserver.server_leases.component_pods import ReplicaComponents
from podling.controlplane.apiserver.server_leases.lease_keys import Endpoint
from podling.controlplane.apiserver.storage.etcd_storage import EtcdStorage
from podling.controlplane.apiserver.strategies import StrategyConfig
from podling.controlplane.apiserver.users import AUTHENTICATED, User
from podling.controlplane.controllers.autoscaling.autoscaler_replicas import AutoscalerConfig
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.manager import ControllerConfig, ControllerManager
from podling.controlplane.controllers.nodes.node_autoscaler import NodeAutoscalerConfig
from podling.controlplane.scheduler.configuration.loading import SchedulerConfig, load
from podling.controlplane.scheduler.scheduler import Scheduler
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.control.event_recorder import EventRecorder
from podling.kube.control.informer import InformerFactory
from podling.kube.control.leader_election import LeaderElectionConfig, LeaderElector
from podling.kube.control.standby_informers import StandbyInformers
from podling.kube.encoding.protobuf_encoder import has_message
from podling.launcher.forking import process_lock
from podling.programs import replica_audit, replica_traffic
from podling.programs.adapters import cluster_report
from podling.programs.adapters.external_etcd import ExternalEtcd
from podling.programs.adapters.local_cloud_provider import ThisMachine
from podling.programs.adapters.storage_socket.storage_client import StorageClient
from podling.proxy.routes.context import USER, RoutesContext

SCHEDULER = User("system:kube-scheduler", (AUTHENTICATED,))
CONTROLLERS = User("system:kube-controller-manager", (AUTHENTICATED,))
TRAFFIC = User(USER, (AUTHENTICATED,))
STANDBY_SECONDS = 2.0
"""Seconds after its start at which a standby replica fills the caches it needs to take over."""

# Have the tables of all types read and cached once, in the fork server, for every replica.
built_in(StrategyConfig())
has_message(kinds.POD.api_version, kinds.POD.kind)


def run(layout: Layout, cluster: Cluster, name: str, listener: int | None) -> int:
    """Run the replica until shutdown; `listener` is the shared API listener."""
    return components.run_process(_serve(layout, cluster, name, listener))


async def _serve(layout: Layout, cluster: Cluster, name: str, listener: int | None) -> int:
    stop = Shutdown()
    entry = cluster.replica(name)
    metrics = CollectorRegistry()
    ProcessCollector(registry=metrics)
    store = _storage(layout, cluster, name, stop)
    machines = RosterWatch(layout, stop.fail)
    dependencies = ApiServerDependencies(
        system_wall_clock,
        ids.random_uuid,
        ids.system_rng(),
        metrics,
        stop.fail,
        _store_reports(store),
    )
    server = ApiServer(_api_config(layout, cluster, entry, listener, machines), store, dependencies)
    machines.subscribers.append(server.disconnect_revoked)
    programs = _grpc_server(layout, cluster, entry, server, store, machines)
    managers = Managers(layout, cluster, name, server, stop)
    parts: list[Component] = [
        LoopLag(metrics),
        machines,
        store,
        server,
        programs,
        *managers.components(),
        ScheduledCollector(metrics),
    ]
    return await components.run(parts, stop)


def _storage(
    layout: Layout, cluster: Cluster, name: str, stop: Shutdown
) -> StorageClient | EtcdStorage:
    if not cluster.etcd_servers:
        return StorageClient(str(layout.socket(store_of(name))), ids.system_rng(), stop.fail)
    return ExternalEtcd(layout, cluster.etcd_servers)


def _store_reports(store: StorageClient | EtcdStorage) -> StoreReports:
    if isinstance(store, EtcdStorage):
        return StoreReports()

    async def state() -> Mapping[str, object]:
        return cluster_report.state(await store.status())

    return StoreReports(state, store.metrics)


def _api_config(
    layout: Layout,
    cluster: Cluster,
    entry: ReplicaEntry,
    listener: int | None,
    machines: RosterWatch,
) -> ApiServerConfig:
    timings = PROFILES[cluster.timings]
    toleration = round(timings.default_toleration)
    endpoint = Endpoint(entry.address, entry.api_port)
    members = machines.replicas if cluster.machine else {each.name for each in cluster.replicas}
    return ApiServerConfig(
        core=ApiCoreConfig(
            podling_version=__version__,
            service_range=cluster.service_network,
            routed_service_blocks=cluster.routed_service_blocks,
            aggregation=cluster.aggregation,
            has_pod_network=cluster.machine is None or bool(cluster.nodes),
            front_proxy=credentials.front_proxy(layout),
            cluster_dns=cluster.dns_address,
            client_ca=layout.certificate("ca").read_text(),
            advertised=endpoint,
            components=ReplicaComponents(
                entry.name, endpoint, f"podling:{__version__}", system_wall_clock(), members
            ),
            authentication=AuthenticationConfig(
                ServiceAccountConfig(
                    layout.key(credentials.SERVICE_ACCOUNTS).read_bytes(),
                    jwks_uri=f"https://{entry.address}:{entry.api_port}{issuer.KEYS}",
                ),
                token_file.parse(cluster.static_tokens),
                bootstrap_tokens=True,
                oidc=cluster.oidc,
                revoked_groups=machines.revoked_groups,
                anonymous=cluster.anonymous_auth,
            ),
            disabled_plugins=admission_flags.disabled(
                cluster.enable_admission_plugins,
                cluster.disable_admission_plugins,
                cluster.controllers,
            ),
            enabled_plugins=admission.enabled(cluster.enable_admission_plugins),
            pod_security=admission.pod_security(cluster.admission_control_config_file),
            not_ready_toleration_seconds=toleration,
            unreachable_toleration_seconds=toleration,
            audit=replica_audit.config(layout, cluster, entry.name),
            encryption=_encryption(layout),
        ),
        http=HttpServerConfig(
            tls=_tls_files(layout, entry),
            address=entry.address,
            port=entry.api_port,
            listener_fd=listener,
            allows=_allowed_clients(cluster, machines),
        ),
        kubelet_client=_kubelet_client(layout),
    )


def _kubelet_client(layout: Layout) -> KubeletClientFiles:
    return KubeletClientFiles(
        str(layout.certificate(credentials.KUBELET_CLIENT)),
        str(layout.key(credentials.KUBELET_CLIENT)),
        str(layout.certificate("ca")),
    )


def _grpc_server(
    layout: Layout,
    cluster: Cluster,
    entry: ReplicaEntry,
    server: ApiServer,
    store: StorageClient | EtcdStorage,
    machines: RosterWatch,
) -> GrpcServer:
    async def report() -> ClusterReport:
        if isinstance(store, EtcdStorage):
            return ClusterReport(entry.name, "", ())
        replicas = roster.all_replicas(layout, cluster)
        return cluster_report.cluster_report(replicas, (await store.status()).replica)

    config = GrpcServerConfig(
        address=f"{entry.address}:{entry.grpc_port}",
        tls=_tls_files(layout, entry),
        podling_version=__version__,
        # In a multi-machine cluster, the machine agent listens on that address and forwards.
        shared_address="" if cluster.machine else addresses.grpc_target(cluster),
        allows=_allowed_clients(cluster, machines),
    )
    return GrpcServer(config, server.core, report)


def _encryption(layout: Layout) -> EncryptionFile:
    """Raises LauncherError for an invalid file, which hides what must be encrypted."""
    if layout.encryption.exists():
        security_files.read(layout.encryption, security_files.ENCRYPTION)
    return EncryptionFile(layout.encryption, required=layout.encryption_marker.exists())


def _allowed_clients(cluster: Cluster, machines: RosterWatch) -> AllowedClients | None:
    if not cluster.allow_from:
        return None
    return AllowedClients(cluster.allow_from, cluster.network, machines.addresses)


def _tls_files(layout: Layout, entry: ReplicaEntry) -> TlsFiles:
    return TlsFiles(
        certificate=str(layout.certificate(entry.name)),
        key=str(layout.key(entry.name)),
        client_ca=str(layout.certificate("ca")),
    )


class Managers:
    """The scheduler and controllers of one replica. Each competes for its Lease and keeps warm
    caches.
    """

    def __init__(
        self, layout: Layout, cluster: Cluster, identity: str, server: ApiServer, stop: Shutdown
    ) -> None:
        self._timings = PROFILES[cluster.timings]
        self._layout = layout
        self._local = {replica.name for replica in cluster.replicas}
        self._identity = identity
        self._server = server
        self._rng = ids.system_rng()
        profiles = cluster.scheduler_config
        self._scheduler_config = load(profiles) if profiles else SchedulerConfig()
        self._scheduler_client = self._client(SCHEDULER)
        self._controller_client = self._client(CONTROLLERS)
        self._informers = InformerFactory(self._controller_client, self._rng, on_death=stop.fail)
        self._standby = StandbyInformers(self._informers, STANDBY_SECONDS, stop.fail)
        self._scheduler_events = self._recorder(SCHEDULER, "default-scheduler")
        self._controller_events = self._recorder(CONTROLLERS, "kube-controller-manager")
        self._routes = RoutesContext(
            self._client(TRAFFIC),
            self._informers,
            self._controller_events,
            system_wall_clock,
            self._rng,
        )
        self._policy_grant = replica_traffic.in_every_replica(cluster, self._routes)
        self._controllers = self._controller_manager(layout, cluster)

    def components(self) -> list[Component]:
        """Return the components in the order in which they are started."""
        return [
            self._controllers,
            self._standby,
            self._scheduler_events,
            self._controller_events,
            self._policy_grant,
            self._elector("kube-scheduler", self._scheduler_client, self._schedule),
            self._elector(
                "kube-controller-manager", self._controller_client, self._controllers.lead
            ),
        ]

    def _client(self, user: User) -> Client:
        transport = InProcessTransport(self._server.core.handler.handle, user)
        return Client(transport, user_agent=user.name.removeprefix("system:"))

    def _recorder(self, user: User, component: str) -> EventRecorder:
        batches = partial(self._server.core.event_batches().create, user)
        return EventRecorder(self._client(user), component, system_wall_clock, create_all=batches)

    def _controller_manager(self, layout: Layout, cluster: Cluster) -> ControllerManager:
        config = ControllerConfig(
            cluster_cidr=cluster.pod_network,
            controllers=cluster.controllers,
            node_cidr_mask_size=cluster.node_cidr_mask_size,
            routed_service_blocks=cluster.routed_service_blocks,
            load_balancer_pool=cluster.load_balancer_network,
            node_monitor_grace_period=self._timings.node_monitor_grace_period,
            partitions=cluster.machine is not None,
            node_autoscaler=self._node_autoscaler(cluster),
            pod_failure_backoff=self._timings.restart_backoff,
            autoscaler=AutoscalerConfig(sync_period=self._timings.autoscaler_sync_period),
            root_ca=layout.certificate("ca").read_text(),
            signing_key=layout.key("ca").read_bytes(),
            api_server=cluster.replicas[0].api_url if cluster.machine else cluster.api_url,
            service_account_key=layout.key(credentials.SERVICE_ACCOUNTS).read_bytes(),
            volume_directory=layout.volumes,
        )
        context = ControllerContext(
            self._controller_client,
            self._informers,
            self._controller_events,
            system_wall_clock,
            self._rng,
        )
        others = partial(replica_traffic.controllers, layout, cluster, self._routes)
        if cluster.machine is not None:
            folders = RemoteVolumes(layout, shared=bool(cluster.shared_volumes))
            return ControllerManager(config, context, folders=folders, others=others)
        provider = ThisMachine(layout, system_wall_clock)
        return ControllerManager(config, context, provider, others=others)

    def _node_autoscaler(self, cluster: Cluster) -> NodeAutoscalerConfig | None:
        if not cluster.max_nodes:
            return None
        return NodeAutoscalerConfig(cluster.max_nodes, self._timings.scale_down_unneeded_time)

    def _elector(
        self, lease: str, client: Client, lead: Callable[[], Awaitable[None]]
    ) -> LeaderElector:
        config = LeaderElectionConfig(
            lease_name=lease,
            namespace="kube-system",
            identity=self._identity,
            lease_duration=self._timings.lease_duration,
            renew_deadline=self._timings.renew_deadline,
            retry_period=self._timings.retry_period,
        )
        leases = self._informers.informer(kinds.LEASE)

        async def begin() -> None:
            await self._standby.lead()
            await lead()

        return LeaderElector(
            client,
            config,
            begin,
            wall_clock=system_wall_clock,
            leases=leases,
            has_ended=self._has_ended,
        )

    def _has_ended(self, replica: str) -> bool:
        """Return whether a replica's process has ended. This is only known for replicas on this
        machine.
        """
        return replica in self._local and process_lock.holder(self._layout.lock(replica)) is None

    async def _schedule(self) -> None:
        scheduler = Scheduler(
            self._scheduler_config,
            self._scheduler_client,
            self._informers,
            self._scheduler_events,
            rng=self._rng,
            wall_clock=system_wall_clock,
        )
        try:
            await scheduler.start()
            await asyncio.get_running_loop().create_future()
        finally:
            await scheduler.stop()
