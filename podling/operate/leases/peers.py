"""How the holder of a lease reaches its grantor."""

from collections.abc import Callable, Iterable

import aiohttp

from podling.cluster.layout import Layout
from podling.cluster.machines.roster import Machine
from podling.cluster.network.addresses import AGENT_PORT
from podling.cluster.state.cluster_file import AGENT
from podling.operate.leases.fence.stand_in import StandIn
from podling.operate.machines import agent_client


class Peers:
    def __init__(
        self,
        layout: Layout,
        session: aiohttp.ClientSession,
        machines: Callable[[], Iterable[Machine]],
    ) -> None:
        self._layout, self._session, self._machines = layout, session, machines

    async def ask(self, grantor: str, term: str, timeout: float) -> bool:
        """Return whether the agent of the node `grantor` renews a term in time."""
        if (machine := self._machine(grantor)) is None:
            return False
        try:
            return await agent_client.call(
                self._session, machine, f"POST /v1/leases/{term}", answer=bool, timeout=timeout
            )
        except agent_client.AgentError:
            return False

    def stand_in(self, node: str, grantor: str) -> StandIn:
        """Return what a fence on `node` needs to ask the grantor by itself."""
        layout, machine = self._layout, self._machine(grantor)
        files = layout.certificate(AGENT), layout.key(AGENT), layout.certificate("ca")
        address = machine.address if machine else ""
        return StandIn(address, str(AGENT_PORT), *map(str, (*files, layout.lock(node))))

    def replicas(self) -> list[str]:
        """Return the nodes' names of the machines that have a replica."""
        return [each.node_name for each in self._machines() if each.has_replica]

    def _machine(self, node: str) -> Machine | None:
        return next((each for each in self._machines() if each.node_name == node), None)
