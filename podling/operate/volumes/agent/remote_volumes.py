"""Creates and removes volume directories on other machines, by calling their agents."""

from podling.cluster.layout import ADMIN, Layout
from podling.cluster.machines import roster
from podling.cluster.machines.roster import Machine
from podling.controlplane.controllers.storage.volume_folders import VolumeFolders
from podling.kube.objects import own_volumes
from podling.kube.objects.meta import Object
from podling.operate.machines import agent_client

TIMEOUT = 20.0
"""Request timeout in seconds. A removal that takes longer continues and is requested again."""


class RemoteVolumes(VolumeFolders):
    """Lets the provisioner create and remove a volume's directory on any machine."""

    def __init__(self, layout: Layout, *, shared: bool) -> None:
        """`shared` says whether the cluster has a directory for shared volumes, which all machines
        mount.
        """
        super().__init__(layout.volumes)
        self._layout = layout
        self._shared = shared

    async def make(self, csi: Object) -> None:
        if csi["driver"] == own_volumes.SHARED:
            if not self._shared:
                raise OSError(
                    "the machines share no directory: see --shared-volumes of `podling up`"
                )
            await super().make(csi)
        elif machine := self._machine(csi):
            await self._call(machine, "PUT", csi)
        else:
            raise OSError(f"no machine of the cluster has the node of {csi['volumeHandle']}")

    async def remove(self, csi: Object) -> None:
        """Remove a volume's directory. Does nothing if its machine has left the cluster."""
        if csi["driver"] == own_volumes.SHARED:
            await super().remove(csi)
        elif machine := self._machine(csi):
            await self._call(machine, "DELETE", csi)

    def _machine(self, csi: Object) -> Machine | None:
        node = csi["volumeHandle"].partition("/")[0]
        return next((m for m in roster.load(self._layout).machines if m.node_name == node), None)

    async def _call(self, machine: Machine, method: str, csi: Object) -> None:
        async with agent_client.session(self._layout, ADMIN) as session:
            await agent_client.call(
                session, machine, f"{method} /v1/volumes", csi, answer=object, timeout=TIMEOUT
            )
