"""The process of one node: runtime, kubelet, service proxy and DNS. Its shim is separate."""

import os
import sys
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path

from prometheus_client import CollectorRegistry, ProcessCollector

from podling.aiokit.concurrency import components
from podling.aiokit.concurrency.components import Component, Shutdown
from podling.aiokit.monitoring import log_limits
from podling.aiokit.monitoring.collector import ScheduledCollector
from podling.aiokit.monitoring.loop_lag import LoopLag
from podling.aiokit.system import ids
from podling.aiokit.timing.clock import WallClock, system_wall_clock
from podling.cluster.config import extra_mounts, reservations, substitute_settings
from podling.cluster.config.settings import STAND_INS_FIRST, STAND_INS_NEVER
from podling.cluster.config.timings import PROFILES
from podling.cluster.identity.roster_watch import RosterWatch
from podling.cluster.images import ImageTable
from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster, NodeEntry, shim_of
from podling.controls.clock import wiring as clock_wiring
from podling.controls.fault_watch import FaultWatch
from podling.kube.control.event_recorder import EventRecorder
from podling.kube.control.informer import InformerFactory
from podling.launcher import pod_stopping
from podling.node.inprocess_channel import channel_to
from podling.node.kubelet.config import KubeletConfig
from podling.node.kubelet.housekeeping.log_rotation import LogRotation
from podling.node.kubelet.kubelet import Kubelet
from podling.node.kubelet.logs import log_directory
from podling.node.kubelet.logs.kept.keeper import LogKeeper
from podling.node.kubelet.parts import KubeletParts
from podling.node.kubelet.planning.restart_policy import DelayRange
from podling.node.kubelet.probes.prober import Prober
from podling.node.kubelet.shutdown.power_signal import PowerSignal
from podling.node.kubelet.stats import certificate_metrics
from podling.node.listen_records import ListenRecords
from podling.node.network.pod_network import PodNetwork
from podling.node.pause_record import PauseRecord
from podling.node.runtime.cri.runtime_server import RuntimeConfig, RuntimeServer
from podling.node.runtime.cri.substitutes import StandInRules
from podling.node.runtime.official_images.written_volumes import WrittenVolumes
from podling.node.substitute_log import SubstituteLog
from podling.programs.adapters.local_cloud_provider import ThisMachine
from podling.programs.node import own_machine
from podling.programs.node.api_access import ApiAccess
from podling.programs.node.halt_server import HaltServer
from podling.programs.node.network import NodeNetwork, internal_address, machine_address
from podling.programs.node.observer import observe
from podling.traffic.ports.low_ports import shifted_port

HTTPS = 443
RESTART_BACKOFF_CAP = 300.0
EVENT_DELAY = 0.04
"""Seconds by which Events are delayed. It is a little longer than a container takes to start."""
LEASE_RENEWALS = 4
"""A node's lease lasts this many renewal intervals (upstream: 40 s and 10 s)."""


def run(layout: Layout, cluster: Cluster, name: str, _listener: int | None) -> int:
    """Run the node `name` until shutdown; pods are left running."""
    log_limits.limit_repeats()
    _migrate_pod_logs(layout.data(name))
    return components.run_process(_serve(layout, cluster, cluster.node(name)))


def _migrate_pod_logs(data: Path) -> None:
    """Move container logs from `pod-logs`, where the first release kept them, to their current
    place.
    """
    old = data / "pod-logs"
    for file in list(old.glob("*/*/*")):
        target = data / "log" / log_directory.PODS / file.relative_to(old)
        if not target.exists():
            os.renames(file, target)  # It also removes the directories that become empty.


async def _serve(layout: Layout, cluster: Cluster, node: NodeEntry) -> int:
    stop = Shutdown()
    rng, clock = ids.system_rng(), clock_wiring.process_clock(layout, cluster)
    faults: FaultWatch = FaultWatch(layout, node.name, lambda: network.faults_changed(faults))
    machines = RosterWatch(layout, stop.fail)
    metrics = _metrics(layout.certificate(node.name))
    api = ApiAccess(layout, cluster, node, machines, faults.links, metrics)
    informers = InformerFactory(api.client, rng, on_death=stop.fail)
    events = EventRecorder(api.client, "service-proxy", clock, host=node.name)
    network = NodeNetwork(layout, cluster, node, machines, informers, events, stop.fail, clock)
    runtime = _runtime(layout, cluster, node, network.pods, clock, lambda: kubelet.halt.is_held)
    listeners = ListenRecords(layout.shim_state(node.name))
    data = layout.data(node.name)
    keeper = LogKeeper(data / "project-logs", data / "log", node.name, informers, system_wall_clock)
    kubelet: Kubelet = Kubelet(
        _kubelet_config(layout, cluster, node, runtime, machines, network.dns_port),
        api.client,
        informers,
        clock,
        rng,
        stop.fail,
        metrics,
        KubeletParts(
            prober=partial(Prober, listeners=listeners, pauses=PauseRecord(layout.pause_record)),
            log_directory=partial(log_directory.LogDirectory, before_removal=keeper.before_removal),
            log_rotation=partial(LogRotation, before_removal=keeper.before_removal),
            project_logs=keeper.read,
            network_gate=network.guard,
            watch_client=api.watches,
            traffic=network.traffic.read,
            on_heartbeat=network.contact.heartbeat,
            stop_witness=network.journal,
            observations=_observer(runtime, listeners, network),
        ),
    )
    parts: list[Component] = [
        faults,
        LoopLag(metrics),
        *clock_wiring.listeners(layout, cluster, node.name, clock),
        machines,
        *network.inheritance(stop.request),
        runtime,
        informers,
        keeper,
        kubelet,
        PowerSignal(kubelet.shutdown),
        HaltServer(layout.socket(pod_stopping.socket_name(node.name)), kubelet.halt),
        events,
        *network.components(informers, api, events, metrics, stop.fail, faults, runtime),
        ScheduledCollector(metrics),
    ]
    try:
        return await components.run(parts, stop)
    finally:
        await api.close()


def _observer(
    runtime: RuntimeServer, listeners: ListenRecords, network: NodeNetwork
) -> Callable[[], Awaitable[object]]:
    seen = network.failures, network.outcomes, network.host_ports, network.unserved
    return partial(observe, runtime.table, listeners, *seen)


def _metrics(certificate: Path) -> CollectorRegistry:
    metrics = CollectorRegistry()
    ProcessCollector(registry=metrics)
    for role in ("client", "server"):
        certificate_metrics.register_lifetime(metrics, role, certificate, system_wall_clock)
    return metrics


def _runtime(
    layout: Layout,
    cluster: Cluster,
    node: NodeEntry,
    network: PodNetwork,
    clock: WallClock,
    is_halting: Callable[[], bool],
) -> RuntimeServer:
    return RuntimeServer(
        RuntimeConfig(
            socket_path=layout.socket(f"{node.name}-cri"),
            state_dir=layout.data(node.name) / "runtime",
            shim_socket=layout.socket(shim_of(node.name)),
            pod_logs=layout.data(node.name) / "log" / log_directory.PODS,
            image_store=layout.image_store,
            images=ImageTable(layout),
            environment={"PATH": _search_path()},
            registries=cluster.registries,
            lenient=cluster.lenient_pods,
            oom_kill=cluster.oom_kill,
            machine=own_machine.describe(cluster, node),
            stand_ins=StandInRules(
                cluster.stand_ins == STAND_INS_FIRST,
                WrittenVolumes(layout.volumes),
                # `podling down` gains nothing by waiting for a `sleep`.
                lambda: cluster.sleep_ignores_sigterm and not is_halting(),
                never=cluster.stand_ins == STAND_INS_NEVER,
                real=cluster.real_images.split(),
                allows_any=cluster.substitutes == substitute_settings.ANY,
                log=SubstituteLog(layout.substitute_log),
                fitting_log=SubstituteLog(layout.stand_in_log),
            ),
        ),
        network,
        clock,
        ids.random_uuid,
        ids.system_rng(),
    )


def _api_port(cluster: Cluster) -> int:
    """Return the port of the Service `kubernetes` if this user may not bind 443, otherwise 0."""
    port = shifted_port(cluster.dns_address, HTTPS)
    return 0 if port == HTTPS else port


def _search_path() -> str:
    """Return the PATH for pods, with Podling's own environment first, mainly for its `python3`."""
    own = str(Path(sys.executable).parent)
    return os.pathsep.join([own, os.environ.get("PATH", os.defpath)])


def _kubelet_config(
    layout: Layout,
    cluster: Cluster,
    node: NodeEntry,
    runtime: RuntimeServer,
    machines: RosterWatch,
    dns_port: int,
) -> KubeletConfig:
    timings = PROFILES[cluster.timings]
    return KubeletConfig(
        node_name=node.name,
        version=str(cluster.kubernetes),
        provider_id=f"{ThisMachine.name}://{node.name}",
        runtime_socket=channel_to(runtime.servicer),
        root_directory=layout.data(node.name) / "kubelet",
        static_pod_path=layout.data(node.name) / "manifests",
        volume_directory=layout.volumes,
        hidden_directory=layout.root,
        extra_mounts=extra_mounts.parse(cluster.extra_mount).get(node.name, ()),
        secrets_in_memory=True,
        log_directory=layout.data(node.name) / "log",
        server_certificate=layout.certificate(node.name),
        server_key=layout.key(node.name),
        client_authority=layout.certificate("ca"),
        revoked_groups=machines.revoked_groups,
        addresses=(node.address,),
        port=node.kubelet_port,
        unsafe_sysctls=tuple(filter(None, cluster.allowed_unsafe_sysctls.split(","))),
        reserved=reservations.parse(cluster.system_reserved).get(node.name, {}),
        max_pods=cluster.max_pods,
        cluster_dns=(internal_address(cluster, node),),
        machine_address=machine_address(cluster),
        cluster_domain=cluster.cluster_domain,
        cluster_dns_port=dns_port,
        api_port=_api_port(cluster),
        lease_duration=LEASE_RENEWALS * timings.node_lease_renew_interval,
        lease_renew_interval=timings.node_lease_renew_interval,
        crash_loop=DelayRange(timings.restart_backoff, RESTART_BACKOFF_CAP),
        event_delay=EVENT_DELAY,
        settle_time=timings.settle_time,
        report_unsettled=timings.report_unsettled and cluster.report_brief_states,
        volume_delay=timings.volume_delay,
        lenient=cluster.lenient_pods,
    )
