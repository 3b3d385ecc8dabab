"""Expands the volumes of Podling's own drivers when their claim asks for more.

They are plain directories, so this only updates the volume's capacity and then the claim's status.
They have no attributes to modify, which an Event tells a claim that names a VolumeAttributesClass.
"""

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.kube import kinds
from podling.kube.control.event_recorder import NORMAL, WARNING
from podling.kube.control.reconciler import DONE, Result
from podling.kube.objects import meta, own_volumes, quantity, volumes
from podling.kube.objects.meta import Object


class VolumeResizer(Controller):
    """Expands the volume of each PersistentVolumeClaim that requests more than its capacity."""

    def __init__(self, context: ControllerContext, workers: int) -> None:
        claims = kinds.PERSISTENT_VOLUME_CLAIM
        super().__init__(context, claims, workers=workers, name="volume-resizer")
        self._volumes = context.informers.informer(kinds.PERSISTENT_VOLUME)

    async def reconcile(self, key: str) -> Result:
        claim = self.owners.get(key)
        if claim is None or not (_wants_more(claim) or _wants_attributes(claim)):
            return DONE
        volume = self._volumes.get(claim["spec"]["volumeName"])
        if volume is None:
            return DONE
        driver = (volume["spec"].get("csi") or {}).get("driver")
        if driver in own_volumes.DRIVERS and _wants_attributes(claim):
            text = f"{driver} does not support VolumeAttributesClasses; the volume is unchanged"
            self.context.recorder.event(claim, WARNING, "VolumeModifyFailed", text)
        if not _wants_more(claim):
            return DONE
        if driver not in own_volumes.DRIVERS:
            text = "waiting for an external controller to expand this PVC"
            self.context.recorder.event(claim, NORMAL, "ExternalExpanding", text)
            return DONE
        size = {"storage": claim["spec"]["resources"]["requests"]["storage"]}
        if volumes.capacity(volume) < volumes.requested(claim):
            grown = {**volume, "spec": {**volume["spec"], "capacity": size}}
            await self.context.client.update(kinds.PERSISTENT_VOLUME, grown)
        status = {**claim["status"], "capacity": size}
        await self.context.client.update(self.kind, {**claim, "status": status}, "status")
        text = f"Resize volume succeeded: {meta.name(volume)} has {size['storage']}"
        self.context.recorder.event(claim, NORMAL, "VolumeResizeSuccessful", text)
        return DONE


def _wants_attributes(claim: Object) -> bool:
    return volumes.is_bound(claim) and bool(claim["spec"].get("volumeAttributesClassName"))


def _wants_more(claim: Object) -> bool:
    status = claim.get("status") or {}
    has = (status.get("capacity") or {}).get("storage")
    is_bound = volumes.is_bound(claim) and status.get("phase") == "Bound"
    return is_bound and has is not None and volumes.requested(claim) > quantity.parse(has)
