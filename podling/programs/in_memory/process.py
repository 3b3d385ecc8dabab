"""The one process of an in-memory cluster: API server, scheduler, controllers and hollow nodes."""

import os
from dataclasses import replace
from functools import partial

from podling.aiokit.concurrency import components
from podling.aiokit.concurrency.components import Shutdown
from podling.aiokit.concurrency.forkable_loop import ForkableLoop
from podling.aiokit.concurrency.tasks import TaskSet
from podling.cluster.identity import credentials
from podling.cluster.identity.roster_watch import RosterWatch
from podling.cluster.layout import Layout
from podling.cluster.private_files import write_private
from podling.cluster.state.cluster_file import HOLLOW_NODES, Cluster
from podling.controlplane.apiserver.audit.audit_log import AuditConfig
from podling.programs.in_memory.cluster import MemoryCluster
from podling.programs.replica import api_settings, controls, manager_settings, type_tables


def run(layout: Layout, cluster: Cluster, name: str, listener: int | None) -> int:
    """Run the cluster until shutdown, which loses all its objects."""
    components.allow_many_files()
    loop = ForkableLoop()
    return loop.run(_serve(layout, cluster, name, listener, loop))


async def _serve(
    layout: Layout, cluster: Cluster, name: str, listener: int | None, loop: ForkableLoop
) -> int:
    type_tables.build_after_start()
    machines = RosterWatch(layout, Shutdown().fail)  # It is not started: there are no others.
    api = api_settings.api_config(layout, cluster, cluster.replica(name), listener, machines)
    api = replace(
        api, core=replace(api.core, components=None, audit=AuditConfig(), encryption=None)
    )
    managers = manager_settings.managers_config(layout, cluster)
    whole = MemoryCluster(api, managers, cluster.hollow_node_names, loop)
    whole.server.offer_forks(cluster.api_address, credentials.administrator_access(layout, cluster))
    whole.server.offer_projects(partial(controls.projects, layout, whole.server.core))

    async def report_ready() -> None:
        await whole.nodes.ready.wait()
        write_private(layout.ready(HOLLOW_NODES), str(os.getpid()))

    async with TaskSet(name, whole.server.stop.fail) as tasks:
        tasks.spawn(report_ready(), name="report-ready")
        return await whole.server.run(whole.components)
