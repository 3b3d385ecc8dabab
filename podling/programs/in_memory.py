"""The one process of an in-memory cluster: API server, scheduler, controllers and hollow nodes."""

import os
from dataclasses import replace
from random import Random

from prometheus_client import CollectorRegistry, ProcessCollector

from podling.aiokit import components, ids
from podling.aiokit.clock import system_wall_clock
from podling.aiokit.cluster_clock import ClusterClock
from podling.aiokit.collector import ScheduledCollector
from podling.aiokit.components import Component, Shutdown
from podling.aiokit.forkable_loop import ForkableLoop
from podling.aiokit.tasks import TaskSet
from podling.cluster import credentials
from podling.cluster.addresses import KUBELET_PORT
from podling.cluster.cluster_file import HOLLOW_LABEL, HOLLOW_NODES, Cluster
from podling.cluster.layout import Layout
from podling.cluster.private_files import write_private
from podling.cluster.roster_watch import RosterWatch
from podling.controlplane.apiserver.api_server import (
    ApiServer,
    ApiServerConfig,
    ApiServerDependencies,
)
from podling.controlplane.apiserver.audit.audit_log import AuditConfig
from podling.controlplane.apiserver.heavy_work import WAITS, HeavyWork
from podling.controlplane.apiserver.resources.built_in import built_in
from podling.controlplane.apiserver.strategies import StrategyConfig
from podling.controlplane.apiserver.users import AUTHENTICATED, User
from podling.controlplane.controllers.storage.volume_folders import VolumeFolders
from podling.kube import kinds
from podling.kube.encoding.protobuf_encoder import has_message
from podling.kube.objects.meta import Object
from podling.programs import replica_api, replica_controls, replica_managers
from podling.programs.adapters.forks import Forks
from podling.programs.adapters.simulated_pods import SimulatedPods
from podling.programs.managers import Managers
from podling.simulate.hollow_nodes import HollowNodes, HollowNodesConfig
from podling.simulate.memory_storage import MemoryStorage

KUBELETS = User("podling:hollow-nodes", (AUTHENTICATED,))

# Have the tables of all types read and cached once, in the fork server, for every cluster.
built_in(StrategyConfig())
has_message(kinds.POD.api_version, kinds.POD.kind)


class _NoFolders(VolumeFolders):
    """Provisions volumes without directories, since simulated pods mount nothing."""

    async def make(self, csi: Object) -> None:
        pass

    async def remove(self, csi: Object) -> None:
        pass


def run(layout: Layout, cluster: Cluster, name: str, listener: int | None) -> int:
    """Run the cluster until shutdown, which loses all its objects."""
    components.allow_many_files()
    loop = ForkableLoop()
    return loop.run(_serve(layout, cluster, name, listener, loop))


async def _serve(
    layout: Layout, cluster: Cluster, name: str, listener: int | None, loop: ForkableLoop
) -> int:
    stop, rng, metrics = Shutdown(), ids.system_rng(), CollectorRegistry()
    ProcessCollector(registry=metrics)
    # A worker thread would keep nothing responsive that matters here, and forks would lose it.
    pods, heavy = SimulatedPods(), HeavyWork(light=WAITS - 1)
    clock = ClusterClock(system_wall_clock)
    dependencies = ApiServerDependencies(
        clock, ids.random_uuid, rng, metrics, stop.fail, kubelets=pods, heavy=heavy
    )
    config = _api_config(layout, cluster, name, listener, stop)
    server = ApiServer(config, MemoryStorage(), dependencies)
    wanted = replica_managers.managers_config(layout, cluster)
    wanted = replace(wanted, folders=_NoFolders(layout.volumes))
    managers = Managers(wanted, server.core, clock, rng, stop.fail)
    names = HollowNodesConfig(cluster.hollow_node_names, HOLLOW_LABEL, port=KUBELET_PORT)
    nodes = HollowNodes(names, managers.client(KUBELETS), clock, rng, stop.fail, pods.rules)
    pods.runtimes = nodes.runtimes
    access = credentials.administrator_access(layout, cluster)
    forks = Forks(loop, cluster.api_address, access, lambda: _renew(rng, heavy))
    server.core.handler.controls.handlers |= {"pods": pods.handle, "forks": forks.handle}
    parts: list[Component] = [
        *replica_controls.install(layout, cluster, name, server.core),
        server,
        _Bootstrapped(server),
        *managers.components(),
        nodes,
        ScheduledCollector(metrics),
    ]

    async def report_ready() -> None:
        await nodes.ready.wait()
        write_private(layout.ready(HOLLOW_NODES), str(os.getpid()))

    async with TaskSet(name, stop.fail) as tasks:
        tasks.spawn(report_ready(), name="report-ready")
        return await components.run(parts, stop)


def _api_config(
    layout: Layout, cluster: Cluster, name: str, listener: int | None, stop: Shutdown
) -> ApiServerConfig:
    machines = RosterWatch(layout, stop.fail)
    config = replica_api.api_config(layout, cluster, cluster.replica(name), listener, machines)
    core = replace(
        config.core, components=None, audit=AuditConfig(), encryption=None, elects_leaders=False
    )
    return replace(config, core=core)


def _renew(rng: Random, heavy: HeavyWork) -> None:
    """In a fork: stop repeating the parent's random names, and forget the parent's threads."""
    rng.seed(ids.random_u64())
    heavy.close()


class _Bootstrapped:
    """Holds back the later components, whose first requests would fail and then back off."""

    name = "bootstrap"

    def __init__(self, server: ApiServer) -> None:
        self._server = server

    async def start(self) -> None:
        await self._server.core.ready()

    async def stop(self) -> None:
        pass
