"""Builds the snapshots of a replica. It is imported on first use."""

from podling.aiokit import ids
from podling.cluster import certificates
from podling.cluster.cluster_file import Cluster
from podling.cluster.layout import Layout
from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.rest.controls import Control
from podling.controlplane.apiserver.snapshots.control import Snapshots
from podling.controlplane.controllers.storage.volume_folders import VolumeFolders
from podling.kube.objects import errors, own_volumes
from podling.kube.objects.meta import Object
from podling.programs.adapters.snapshot_files import SnapshotFiles


def control(layout: Layout, cluster: Cluster, core: ApiCore) -> Control:
    """Return the handler of `/podling/v1/snapshots`. Raises ApiError on several machines."""
    if cluster.machine is not None:
        raise errors.BadRequest("snapshots are for clusters on one machine: see `podling backup`")
    shelf = SnapshotFiles(layout.snapshots, certificates.private_value(layout.key("ca")))

    async def prepare_volume(volume: Object) -> None:
        """A volume that was deleted since the snapshot comes back empty."""
        csi = volume["spec"].get("csi") or {}
        if csi.get("driver") in own_volumes.DRIVERS:
            await VolumeFolders(layout.volumes).make(csi)

    return Snapshots(
        core.storage, shelf, ids.random_uuid, core.lists.refresh, prepare_volume
    ).handle
