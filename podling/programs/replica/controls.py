"""Connects the paths below `/podling/v1/`, with which tests control a cluster, to an API server."""

from functools import partial
from random import SystemRandom

from podling.aiokit.concurrency.components import Component
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster, store_of
from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.rest.controls import Control, not_found
from podling.controls.clock import wiring as clock_wiring
from podling.controls.peers import Peers
from podling.controls.surroundings import Replica, Surroundings
from podling.controls.table import ControlTable


def install(layout: Layout, cluster: Cluster, name: str, core: ApiCore) -> list[Component]:
    """Attach the controls of the replica `name`, and return the components that they need."""

    def raft_trace() -> Control:
        from podling.controls.traces import raft
        from podling.programs.adapters.storage_socket import trace_client

        if not cluster.stores:
            raise not_found(
                "this cluster keeps its data in an etcd of its own, which is not traced"
            )
        return raft.control(partial(trace_client.reports, str(layout.socket(store_of(name)))))

    surroundings = Surroundings(
        system_wall_clock,
        SystemRandom(),
        ask_others=Peers(layout, cluster, name).ask,
        allows_faults=cluster.machine is None or cluster.api_faults,
        replica=Replica(layout, cluster, name),
        projects=partial(projects, layout, core),
        raft=raft_trace,
    )
    listeners = clock_wiring.listeners(layout, cluster, name, core.clock, core.cache.refresh)
    return [*listeners, ControlTable(core, surroundings)]


def projects(layout: Layout, core: ApiCore) -> Control:
    """Load the control that `podling deploy` and `podling project` use."""
    from podling.programs.replica.projects.dispatch import ProjectRoutes

    return ProjectRoutes(layout, core).handle
