"""Connects the paths below `/podling/v1/`, with which tests control a cluster, to an API server."""

import importlib
from random import SystemRandom

from podling.aiokit.clock import system_wall_clock
from podling.aiokit.components import Component
from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster
from podling.controlplane.apiserver.api_core import ApiCore
from podling.controls.client_controls import ClientControls
from podling.controls.clock import wiring as clock_wiring
from podling.controls.surroundings import Surroundings
from podling.programs.replica.peers import Peers

RAFT = "podling.controls.traces.raft"
SNAPSHOTS = "podling.controls.snapshots.stored"


def install(layout: Layout, cluster: Cluster, name: str, core: ApiCore) -> list[Component]:
    """Register the controls of the replica `name`, and return the components that they need."""
    components = clock_wiring.of_replica(layout, cluster, name, core)
    core.handler.controls.on_first_use(
        "snapshots", lambda: importlib.import_module(SNAPSHOTS).control(layout, cluster, core)
    )
    core.handler.controls.on_first_use(
        "raft", lambda: importlib.import_module(RAFT).control(layout, cluster, name)
    )
    surroundings = Surroundings(
        system_wall_clock,
        SystemRandom(),
        ask_others=Peers(layout, cluster, name).ask,
        allows_faults=cluster.machine is None or cluster.api_faults,
    )
    components.append(ClientControls(core, surroundings))
    return components
