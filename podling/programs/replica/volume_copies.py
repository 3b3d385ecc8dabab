"""Connects the controller of volumes' copies to the machines' agents and to the scheduler."""

from podling.cluster.layout import Layout
from podling.cluster.machines import roster
from podling.cluster.state.cluster_file import Cluster
from podling.controlplane.controllers.storage.copies.caches import CopyConfig
from podling.controlplane.scheduler import trial_placement
from podling.operate.volumes.agent.remote_disks import RemoteDisks


class VolumeCopies:
    """The component that owns the connections to the agents."""

    name = "volume-copies"

    def __init__(self, layout: Layout, cluster: Cluster) -> None:
        self._layout = layout
        self._disks = RemoteDisks(layout)
        self.config = CopyConfig(
            self._disks,
            cluster.cluster_id,
            trial_placement.obstacle,
            self._has_replica,
            is_on=not cluster.strict,
        )

    def _has_replica(self, node: str) -> bool:
        return any(each.node_name == node for each in roster.load(self._layout).replicas)

    async def start(self) -> None:
        """The first request connects."""

    async def stop(self) -> None:
        await self._disks.close()
