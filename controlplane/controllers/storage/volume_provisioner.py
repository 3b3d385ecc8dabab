"""Provisions the volumes of Podling's own drivers.

It works like the external provisioner of any CSI driver, using the same annotations, so another
driver with its own provisioner can run beside it.

These drivers are no CSI programs, so they need no root and no pod. Their volumes name a driver and
a handle, and not a `hostPath`: a PersistentVolume's source is immutable, so a cluster whose
directory is moved would lose its volumes.
"""

from typing import Final

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.controlplane.controllers.storage.volume_folders import VolumeFolders
from podling.kube import kinds
from podling.kube.control.event_recorder import NORMAL, WARNING
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import meta, own_volumes, volumes
from podling.kube.objects.meta import Object

FINALIZER: Final = "external-provisioner.volume.kubernetes.io/finalizer"
RETRY: Final = 30.0
"""Seconds before retrying a directory that could not be created or removed."""
ACCESS_MODES: Final = {
    own_volumes.LOCAL: {"ReadWriteOnce", "ReadWriteOncePod"},
    own_volumes.SHARED: {"ReadWriteOnce", "ReadWriteOncePod", "ReadWriteMany", "ReadOnlyMany"},
}


def refusal(claim: Object, storage_class: Object) -> str:
    """Return the reason why no volume can be provisioned for the claim; empty if one can."""
    driver, spec = storage_class["provisioner"], claim["spec"]
    if spec.get("volumeMode") == "Block":
        return f"{driver} does not support block volumes"
    if spec.get("dataSource") or spec.get("dataSourceRef"):
        return f"{driver} does not support data sources"
    if spec.get("volumeAttributesClassName"):
        return f"{driver} does not support VolumeAttributesClasses"
    if spec.get("selector") is not None:
        return "claim Selector is not supported"
    if storage_class.get("mountOptions"):
        return f"{driver} does not support mount options"
    modes = set(spec.get("accessModes") or ()) - ACCESS_MODES[driver]
    if modes:
        return f"{driver} does not support {', '.join(sorted(modes))}; {own_volumes.SHARED} does"
    return ""


def _is_populated(claim: Object) -> bool:
    """Whether a claim's data source is of a kind that a volume populator serves."""
    source = claim["spec"].get("dataSourceRef") or {}
    return bool(source.get("apiGroup")) and source["apiGroup"] != "snapshot.storage.k8s.io"


def new_volume(claim: Object, storage_class: Object, node: Object | None) -> Object:
    """Return the PersistentVolume for a claim. `node` is its node, or None if all nodes can reach
    it.
    """
    name, driver = volume_name(claim), storage_class["provisioner"]
    policy = storage_class.get("reclaimPolicy") or "Delete"
    spec: Object = {
        "accessModes": claim["spec"]["accessModes"],
        "capacity": {"storage": claim["spec"]["resources"]["requests"]["storage"]},
        "csi": own_volumes.source(driver, name, meta.name(node or {})),
        "persistentVolumeReclaimPolicy": policy,
        "storageClassName": meta.name(storage_class),
        "volumeMode": "Filesystem",
    }
    if node is not None:
        hostname = meta.labels(node).get(own_volumes.HOSTNAME, meta.name(node))
        spec["nodeAffinity"] = own_volumes.node_affinity(hostname)
    metadata = {
        "name": name,
        "annotations": {volumes.PROVISIONED_BY: driver},
        "finalizers": [FINALIZER] if policy == "Delete" else [],
    }
    volume = {
        "apiVersion": "v1",
        "kind": kinds.PERSISTENT_VOLUME.kind,
        "metadata": metadata,
        "spec": spec,
    }
    return volumes.bound_to(volume, claim)


def volume_name(claim: Object) -> str:
    return f"pvc-{meta.uid(claim)}"


class VolumeProvisioner(Controller):
    """Creates a directory and a PersistentVolume for each claim that waits for a built-in
    driver.
    """

    def __init__(
        self,
        context: ControllerContext,
        workers: int,
        folders: VolumeFolders,
        *,
        local_path: bool = False,
    ) -> None:
        """With `local_path`, the claims of kind's provisioner get local volumes too."""
        claims = kinds.PERSISTENT_VOLUME_CLAIM
        super().__init__(context, claims, workers=workers, name="volume-provisioner")
        self._folders = folders
        self._drivers: dict[str, str] = {name: name for name in own_volumes.DRIVERS}
        if local_path:
            self._drivers[own_volumes.LOCAL_PATH] = own_volumes.LOCAL
        self._volumes = context.informers.informer(kinds.PERSISTENT_VOLUME)
        self._classes = context.informers.informer(kinds.STORAGE_CLASS)
        self._nodes = context.informers.informer(kinds.NODE)

    async def reconcile(self, key: str) -> Result:
        claim = self.owners.get(key)
        if claim is None or claim["spec"].get("volumeName") or meta.is_deleting(claim):
            return DONE
        annotations = meta.annotations(claim)
        storage_class = self._classes.get(volumes.class_of(claim)) or {}
        provisioner = storage_class.get("provisioner", "")
        if (
            (driver := self._drivers.get(provisioner)) is None
            or provisioner != annotations.get(volumes.STORAGE_PROVISIONER)
            or self._volumes.get(volume_name(claim)) is not None
        ):
            return DONE
        storage_class = storage_class | {"provisioner": driver}
        selected = annotations.get(volumes.SELECTED_NODE)
        if volumes.waits_for_consumer(storage_class) and selected is None:
            return DONE
        if _is_populated(claim):
            # The populator fills the volume of a claim of its own, and then rebinds it to this one.
            text = "Assuming an external populator will provision the volume"
            self.context.recorder.event(claim, NORMAL, "Provisioning", text)
            return DONE
        if why := refusal(claim, storage_class):
            self._failed(claim, why)
            return DONE
        node = None
        if driver == own_volumes.LOCAL:
            node = self._node(selected)
            if node is None:
                self._failed(claim, f"there is no node {selected or 'that takes pods'}")
                await self._reschedule(claim)
                return RequeueAfter(RETRY, repeats=True)
        return await self._provision(claim, new_volume(claim, storage_class, node))

    def _node(self, selected: str | None) -> Object | None:
        """Return the node that the scheduler selected, or else a random schedulable one."""
        if selected is not None:
            return self._nodes.get(selected)
        nodes = [one for one in self._nodes.objects() if not one["spec"].get("unschedulable")]
        return self.context.rng.choice(nodes) if nodes else None

    async def _reschedule(self, claim: Object) -> None:
        """Let the scheduler choose another node."""
        annotations = dict(meta.annotations(claim))
        if annotations.pop(volumes.SELECTED_NODE, None) is not None:
            metadata = {**meta.metadata(claim), "annotations": annotations}
            await self.context.client.update(self.kind, {**claim, "metadata": metadata})

    async def _provision(self, claim: Object, volume: Object) -> Result:
        try:
            await self._folders.make(volume["spec"]["csi"])
        except OSError as error:
            self._failed(claim, str(error))
            return RequeueAfter(RETRY, repeats=True)
        await self.context.client.create(kinds.PERSISTENT_VOLUME, volume)
        text = f"Successfully provisioned volume {meta.name(volume)}"
        self.context.recorder.event(claim, NORMAL, "ProvisioningSucceeded", text)
        return DONE

    def _failed(self, claim: Object, why: str) -> None:
        name = volumes.class_of(claim)
        text = f'failed to provision volume with StorageClass "{name}": {why}'
        self.context.recorder.event(claim, WARNING, "ProvisioningFailed", text)
