"""The process of one replica: API server, scheduler and controllers. Its store runs separately."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from functools import partial

from prometheus_client import CollectorRegistry, ProcessCollector

from podling import __version__
from podling.aiokit.concurrency import components
from podling.aiokit.concurrency.components import Component, Shutdown
from podling.aiokit.monitoring.collector import ScheduledCollector
from podling.aiokit.monitoring.loop_lag import LoopLag
from podling.aiokit.system import ids
from podling.aiokit.timing.clock import WallClock, system_wall_clock
from podling.cluster.config.timings import PROFILES
from podling.cluster.identity import tls
from podling.cluster.identity.roster_watch import RosterWatch
from podling.cluster.layout import ADMIN, Layout
from podling.cluster.network import addresses
from podling.cluster.state.cluster_file import Cluster, ReplicaEntry, store_of
from podling.controlplane.apiserver.api_server import (
    ApiServer,
    ApiServerDependencies,
)
from podling.controlplane.apiserver.frontends.grpc.server import GrpcServer, GrpcServerConfig
from podling.controlplane.apiserver.frontends.http2_relay import Http2Relay
from podling.controlplane.apiserver.frontends.shared_addresses import SharedAddresses, is_ready
from podling.controlplane.apiserver.rest.handlers.node_client import KubeletClient
from podling.controlplane.apiserver.rest.paths import StoreReports
from podling.controlplane.apiserver.storage.etcd_storage import EtcdStorage
from podling.controlplane.apiserver.storage.interface import StorageError
from podling.controlplane.apiserver.storage.trial_write import trial_write
from podling.controlplane.apiserver.watch_cache.stale_check import StaleCheck
from podling.controls.clock import wiring as clock_wiring
from podling.controls.fault_watch import FaultWatch
from podling.launcher.forking import process_lock
from podling.operate.volumes.agent.remote_volumes import RemoteVolumes
from podling.programs.adapters.local_cloud_provider import ThisMachine
from podling.programs.adapters.storage_socket.storage_client import StorageClient
from podling.programs.replica import (
    api_settings,
    cluster_report,
    controls,
    manager_settings,
    node_liveness,
    type_tables,
)
from podling.programs.replica.alerts import Alerts
from podling.programs.replica.external_etcd import ExternalEtcd
from podling.programs.replica.managers import CONTROLLERS, Election, Managers, ManagersConfig
from podling.programs.replica.packed_images import PackedImages
from podling.programs.replica.repair_events import RepairEvents


def run(layout: Layout, cluster: Cluster, name: str, listener: int | None) -> int:
    """Run the replica until shutdown; `listener` is the shared API listener."""
    return components.run_process(_serve(layout, cluster, name, listener))


async def _serve(layout: Layout, cluster: Cluster, name: str, listener: int | None) -> int:
    type_tables.build_after_start()
    stop = Shutdown()
    entry = cluster.replica(name)
    clock = clock_wiring.process_clock(layout, cluster)
    metrics = CollectorRegistry()
    ProcessCollector(registry=metrics)
    store = _storage(layout, cluster, name, stop)
    machines = RosterWatch(layout, stop.fail)
    faults = FaultWatch(layout, name)
    config = api_settings.api_config(layout, cluster, entry, listener, machines)
    relay = Http2Relay(layout.socket(f"{name}-grpc"))
    dependencies = ApiServerDependencies(
        clock,
        ids.random_uuid,
        ids.system_rng(),
        metrics,
        stop.fail,
        _store_reports(store),
        kubelets=KubeletClient(config.kubelet_client, links=faults.links),
        origin=faults.origin(cluster, entry.address),
        grpc_relay=relay,
    )
    server = ApiServer(config, store, dependencies)
    machines.subscribers.append(server.disconnect_revoked)
    report = cluster_report.Reporter(layout, name, _store_reports(store).state, faults.links).report
    programs = GrpcServer(
        _grpc_config(layout, cluster, entry, machines), server.core, report, relay
    )
    managers = Managers(
        _managers_config(layout, cluster, name, store, machines),
        server.core,
        clock,
        ids.system_rng(),
        stop.fail,
    )
    others = partial(_readiness_of_others, layout, cluster, name, machines)
    shared = SharedAddresses(store, [], [server.http.share, programs.share])
    if cluster.stores and cluster.machine is None:
        machines.subscribers.append(lambda: shared.set_peers(others()))

    async def is_another_ready() -> bool:
        return any(await asyncio.gather(*(check() for check in others())))

    parts: list[Component] = [
        faults,
        LoopLag(metrics),
        machines,
        Alerts(layout, managers.informers),  # The next ones may wait for a quorum.
        store,
        *controls.install(layout, cluster, name, server.core),
        server,
        programs,
        StaleCheck(server.core.cache, is_another_ready),
        shared,
        *managers.components(),
        *_repair_events(layout, name, store, managers, clock),
        ScheduledCollector(metrics),
    ]
    return await components.run(parts, stop)


def _readiness_of_others(
    layout: Layout, cluster: Cluster, name: str, machines: RosterWatch
) -> list[Callable[[], Awaitable[bool]]]:
    load_tls = partial(tls.client_context, layout, ADMIN)
    others = (each for each in machines.api_servers or cluster.replicas if each.name != name)
    return [partial(is_ready, load_tls, each.api_url) for each in others]


def _repair_events(
    layout: Layout,
    name: str,
    store: StorageClient | EtcdStorage,
    managers: Managers,
    clock: WallClock,
) -> list[Component]:
    if isinstance(store, EtcdStorage):
        return []
    return [RepairEvents(layout, name, store.status, managers.client(CONTROLLERS), clock)]


def _storage(
    layout: Layout, cluster: Cluster, name: str, stop: Shutdown
) -> StorageClient | EtcdStorage:
    if not cluster.etcd_servers:
        return StorageClient(str(layout.socket(store_of(name))), ids.system_rng(), stop.fail)
    return ExternalEtcd(layout, cluster.etcd_servers, cluster.cluster_id)


def _store_reports(store: StorageClient | EtcdStorage) -> StoreReports:
    if isinstance(store, EtcdStorage):
        return StoreReports()

    async def state() -> Mapping[str, object]:
        return cluster_report.state(await store.status())

    return StoreReports(state, store.metrics)


async def _is_slow(store: StorageClient) -> bool:
    try:
        return (await store.status()).replica.is_slow
    except StorageError:
        return False


def _grpc_config(
    layout: Layout, cluster: Cluster, entry: ReplicaEntry, machines: RosterWatch
) -> GrpcServerConfig:
    return GrpcServerConfig(
        address=f"{entry.address}:{entry.grpc_port}",
        tls=api_settings.tls_files(layout, entry),
        podling_version=__version__,
        # In a multi-machine cluster, the machine agent listens on that address and forwards.
        shared_address="" if cluster.machine else addresses.grpc_target(cluster),
        allows=api_settings.allowed_clients(cluster, machines),
    )


def _managers_config(
    layout: Layout,
    cluster: Cluster,
    name: str,
    store: StorageClient | EtcdStorage,
    machines: RosterWatch,
) -> ManagersConfig:
    local = {replica.name for replica in cluster.replicas} if cluster.machine else machines.replicas

    def has_ended(replica: str) -> bool:
        """This is only known for replicas on this machine."""
        return replica in local and process_lock.holder(layout.lock(replica)) is None

    is_slow = None if isinstance(store, EtcdStorage) else partial(_is_slow, store)
    election = Election(name, PROFILES[cluster.timings], has_ended, is_slow)
    config = manager_settings.managers_config(layout, cluster)
    controllers = replace(
        config.controllers,
        liveness=partial(node_liveness.check, layout),
        trial_write=partial(trial_write, store),
    )
    others = config.while_leading
    config = replace(
        config,
        controllers=controllers,
        election=election,
        while_leading=lambda context: [*others(context), PackedImages(layout, cluster)],
    )
    if cluster.machine is not None:
        from podling.programs.replica.volume_copies import VolumeCopies

        copies, always = VolumeCopies(layout, cluster), config.always
        return replace(
            config,
            controllers=replace(controllers, copies=copies.config),
            folders=RemoteVolumes(layout, shared=bool(cluster.shared_volumes)),
            always=lambda context: [*always(context), copies],
        )
    return replace(config, provider=ThisMachine(layout, system_wall_clock))
