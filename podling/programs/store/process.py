"""The process of one replica's store, which runs only Raft, the log and the key-value state.

It is separate from the API server, so that consensus never waits for API requests.
"""

import asyncio
import errno
import os
import signal
import threading
from collections.abc import AsyncGenerator
from functools import partial
from typing import Any

from prometheus_client import CollectorRegistry, ProcessCollector, generate_latest

from podling.aiokit.concurrency import components
from podling.aiokit.concurrency.components import Component, Shutdown
from podling.aiokit.monitoring.collector import ScheduledCollector
from podling.aiokit.monitoring.loop_lag import LoopLag
from podling.aiokit.system import ids, scheduling
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.config.timings import PROFILES
from podling.cluster.errors import LauncherError
from podling.cluster.identity.certificates import ALWAYS, Authority, Subject
from podling.cluster.layout import Layout
from podling.cluster.machines import remedies, roster
from podling.cluster.state import faults
from podling.cluster.state.cluster_file import (
    STORE_SUFFIX,
    Cluster,
    ReplicaEntry,
    store_of,
)
from podling.controlplane.replica.config import ReplicaConfig
from podling.controlplane.replica.errors import ReplicaError
from podling.controlplane.replica.members.membership import Member
from podling.controlplane.replica.peers.faulty_transport import FaultyTransport
from podling.controlplane.replica.peers.grpc_transport import GrpcTransportConfig
from podling.controlplane.replica.peers.joining import GrpcPeers
from podling.controlplane.replica.peers.peer_security import PeerTls
from podling.controlplane.replica.repair.promises import OlderLog
from podling.controlplane.replica.repair.rejoining import NotRepaired, Rejoining
from podling.controlplane.replica.transport import TransportError
from podling.controlplane.store.config import CLUSTER_HISTORY_BYTES, StoreConfig
from podling.controlplane.store.etcd.grpc_listener import ListenerConfig
from podling.controlplane.store.etcd.publication import Publication
from podling.controlplane.store.metrics import StoreMetrics
from podling.controlplane.store.store_server import StoreServer, StoreServerConfig
from podling.controlplane.wal.disk import OsDisk
from podling.controlplane.wal.errors import DataDirectoryError
from podling.controls.fault_watch import FaultWatch
from podling.operate.backups.schedule import ScheduledBackups
from podling.programs.adapters.storage_socket.storage_server import Service, StorageServer
from podling.programs.store import repair
from podling.programs.store.embedded_storage import EmbeddedStorage

METRICS_NAMESPACE = "podling_store"
"""The prefix of the store's process metrics, which the API server serves next to its own."""


class LostData(LauncherError):
    """A replica has lost data, and could not repair itself."""


def run(layout: Layout, cluster: Cluster, name: str, _listener: int | None) -> int:
    """Run the store called `name` until shutdown. Raises LostData."""
    replica = cluster.replica(name.removesuffix(STORE_SUFFIX))
    return components.run_process(_serve_and_repair(layout, cluster, replica))


async def _serve_and_repair(layout: Layout, cluster: Cluster, replica: ReplicaEntry) -> int:
    scheduling.wake_soon()
    injected = FaultWatch(layout, store_of(replica.name))
    tls = _peer_tls(layout, cluster, replica)
    while True:
        peers = GrpcPeers(tls, injected.links)
        rejoining = Rejoining(_config(layout, cluster, replica), OsDisk(), peers, ids.random_u64)
        stop = Shutdown()
        exit_code = await _serve(layout, cluster, rejoining.config(), tls, injected, stop)
        if isinstance(stop.failure, OlderLog) and repair.accepts_older_log(
            layout, cluster, replica
        ):
            continue
        if stop.failure is None or not rejoining.can_repair(stop.failure):
            return exit_code
        injected.follow()
        # A repair may be cut off at any point, so a signal can simply end the process.
        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().remove_signal_handler(number)
        try:
            await rejoining.rejoin(stop.failure)
        except NotRepaired as error:
            raise LostData(str(error)) from error


async def _serve(
    layout: Layout,
    cluster: Cluster,
    config: ReplicaConfig,
    tls: PeerTls,
    injected: FaultWatch,
    stop: Shutdown,
) -> int:
    replica = cluster.replica(config.name)
    registry = CollectorRegistry()
    ProcessCollector(namespace=METRICS_NAMESPACE, registry=registry)
    metrics = StoreMetrics(registry)
    identity = config.cluster_id, config.member_id
    listener = ListenerConfig(f"unix:{layout.socket(replica.etcd_socket)}", *identity)
    server_type, transport_type = _parts(layout)
    rng = ids.system_rng()
    server = server_type(
        StoreServerConfig(config, StoreConfig(history_bytes=CLUSTER_HISTORY_BYTES), listener),
        disk=OsDisk(metrics.synced, partial(_obey_disk_fault, injected)),
        transport=transport_type(
            GrpcTransportConfig(*identity, config.members, tls), rng, injected.links
        ),
        rng=rng,
        new_id=ids.random_u64,
        fatal=stop.fail,
    )
    metrics.report(server.store)
    store = server.store
    service = Service(
        EmbeddedStorage(store),
        store.status,
        lambda: generate_latest(registry),
        partial(_raft_reports, server),
    )
    parts: list[Component] = [
        injected,
        LoopLag(registry, namespace=METRICS_NAMESPACE),
        server,
        StorageServer(layout.socket(store_of(replica.name)), service),
        ScheduledCollector(registry, namespace=METRICS_NAMESPACE),
    ]
    if cluster.machine is not None:
        parts.append(Publication(store.members, replica.name, (), stop.fail))
    if replica == cluster.replicas[0]:
        parts.append(ScheduledBackups(layout, system_wall_clock))
    return await components.run(parts, stop, (DataDirectoryError, ReplicaError, TransportError))


def _raft_reports(server: StoreServer) -> AsyncGenerator[Any]:
    from podling.controlplane.store import entry_subjects

    return entry_subjects.reports(server.replica)


def _config(layout: Layout, cluster: Cluster, entry: ReplicaEntry) -> ReplicaConfig:
    timings = PROFILES[cluster.timings]
    return ReplicaConfig(
        name=entry.name,
        member_id=entry.member_id,
        cluster_id=cluster.cluster_id,
        members={
            replica.member_id: Member(replica.name, (replica.peer_url,))
            for replica in (*roster.all_replicas(layout, cluster), entry)
            if replica.member_id
        },
        join=cluster.machine is not None and cluster.machine.joined,
        data_dir=layout.data(entry.name),
        heartbeat_interval=timings.heartbeat_interval,
        election_timeout=timings.election_timeout,
        remedy=remedies.for_store(layout, cluster),
        repair=repair.config(layout, cluster, entry),
    )


def _parts(layout: Layout) -> tuple[type[StoreServer], type[FaultyTransport]]:
    if not layout.injected_bug.exists():
        return StoreServer, FaultyTransport
    from podling.controls import injected_bugs

    return injected_bugs.parts(layout)


def _obey_disk_fault(injected: FaultWatch, durable: bool) -> None:
    """Fail a write to a full disk, and block the writing thread while a slow one syncs."""
    if (fault := injected.disk) is None:
        return
    if fault.kind == faults.FULL_DISK:
        raise OSError(errno.ENOSPC, f"{os.strerror(errno.ENOSPC)} (injected by podling chaos)")
    if durable:
        threading.Event().wait(fault.delay)


def _peer_tls(layout: Layout, cluster: Cluster, entry: ReplicaEntry) -> PeerTls:
    if cluster.machine is None:
        name = entry.name
        return PeerTls.from_files(
            layout.certificate("ca"), layout.certificate(name), layout.key(name)
        )
    # Members come and go, so they cannot be authorized by name. Like kubeadm's etcd they have their
    # own CA, which only replicas can derive. The member's key ends with this process, so its
    # certificate need not expire, and then a wrong clock at the start does no lasting harm.
    authority = Authority.of_secret(
        "podling-peers", layout.key("ca").read_bytes(), system_wall_clock
    )
    authority.lifetime = max(ALWAYS) - min(ALWAYS)
    return PeerTls(
        authority.pem, *authority.sign(Subject(entry.name, (), [entry.address])), by_host=True
    )
