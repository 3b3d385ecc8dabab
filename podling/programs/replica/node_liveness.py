"""Tells the controllers whether the processes of a node are dead, on whichever machine it is."""

from podling.cluster.layout import ADMIN, Layout
from podling.cluster.machines import roster
from podling.cluster.machines.roster import Machine
from podling.cluster.state import cluster_file
from podling.controlplane.controllers.fencing import Liveness
from podling.launcher import dead_nodes
from podling.launcher.forking import process_lock
from podling.operate.machines import agent_client

TIMEOUT = 2.0


async def check(layout: Layout, node: str) -> Liveness:
    cluster = cluster_file.load(layout.cluster_file)
    machines = roster.load(layout).machines if cluster.machine else ()
    if any(entry.name == node for entry in cluster.nodes):
        is_dead = await dead_nodes.is_dead(layout, node)
    elif machine := next((each for each in machines if each.node_name == node), None):
        is_dead = await _agent_says_dead(layout, machine)
    elif node in cluster.hollow_node_names:
        is_dead = process_lock.holder(layout.lock(cluster.hollow_process)) is None
    else:
        return Liveness.UNMANAGED
    return Liveness.DEAD if is_dead else Liveness.MAY_RUN


async def _agent_says_dead(layout: Layout, machine: Machine) -> bool:
    try:
        async with agent_client.session(layout, ADMIN) as session:
            return await agent_client.call(
                session, machine, "GET /v1/node/dead", answer=bool, timeout=TIMEOUT
            )
    except agent_client.AgentError:  # It is cut off, or off.
        return False
