"""Maintains the phase of PersistentVolumes, and reclaims them when their claim is gone.

    Available --claimed--> Bound --claim deleted--> Released --> Delete: its provisioner removes it
                                                             --> Retain: it stays as it is

Source: kube-controller-manager's `syncVolume`; reasons and texts are upstream's.
"""

import contextlib
import re

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.kube import kinds
from podling.kube.control.event_recorder import WARNING
from podling.kube.control.reconciler import DONE, Result
from podling.kube.objects import meta, volumes
from podling.kube.objects.errors import NotFound
from podling.kube.objects.meta import Object

_DELETABLE = "/tmp/.+"


class VolumeReclaimController(Controller):
    """Sets the phase of each PersistentVolume, and applies its reclaim policy when its claim is
    gone.
    """

    def __init__(self, context: ControllerContext, workers: int) -> None:
        super().__init__(context, kinds.PERSISTENT_VOLUME, workers=workers)
        self.owners.add_index(volumes.INDEX, volumes.by_claim_or_class)
        self._claims = context.informers.informer(kinds.PERSISTENT_VOLUME_CLAIM)
        self.also(self._claims, self._claimed)

    def _claimed(self, claim: Object) -> list[str]:
        return self.owners.keys_by_index(volumes.INDEX, meta.key(claim))

    async def reconcile(self, key: str) -> Result:
        volume = self.owners.get(key)
        if volume is None:
            return DONE
        reference = volume["spec"].get("claimRef") or {}
        if not reference.get("uid"):
            await self._set_phase(volume, "Available")
            return DONE
        claim = await self._claim(reference)
        if claim is None:
            await self._release(volume)
        elif claim["spec"].get("volumeName") == meta.name(volume):
            await self._set_phase(volume, "Bound")
        elif not claim["spec"].get("volumeName"):
            self._report_mode(volume, claim)
        elif (
            volumes.PROVISIONED_BY in meta.annotations(volume)
            and volume["spec"].get("persistentVolumeReclaimPolicy") == "Delete"
        ):
            await self._release(volume)  # made for a claim that took another one
        else:
            await self._unbind(volume)
        return DONE

    async def _claim(self, reference: Object) -> Object | None:
        """Return the claim that a volume is bound to, or None once a live read confirms that it is
        gone.
        """
        claim = self._claims.get(volumes.claim_key(reference))
        if claim is None or meta.uid(claim) != reference["uid"]:
            with contextlib.suppress(NotFound):
                claim = await self.context.client.get(
                    kinds.PERSISTENT_VOLUME_CLAIM, reference["name"], reference["namespace"]
                )
        return claim if claim is not None and meta.uid(claim) == reference["uid"] else None

    async def _release(self, volume: Object) -> None:
        if (volume.get("status") or {}).get("phase") not in ("Released", "Failed"):
            volume = await self._set_phase(volume, "Released")
        policy = volume["spec"].get("persistentVolumeReclaimPolicy")
        if policy == "Recycle":
            text = "No recycler plugin found for the volume!"
            await self._fail(volume, "VolumeFailedRecycle", text)
        elif policy == "Delete" and not _has_provisioner(volume):
            await self._delete(volume)

    async def _delete(self, volume: Object) -> None:
        """Delete a volume that nothing has provisioned, if upstream would. Its files stay."""
        name, path = meta.name(volume), (volume["spec"].get("hostPath") or {}).get("path")
        if path is None:
            why = f"no {'deletable ' if 'nfs' in volume['spec'] else ''}volume plugin matched"
            text = f'error getting deleter volume plugin for volume "{name}": {why}'
            await self._fail(volume, "VolumeFailedDelete", text)
        elif not re.search(_DELETABLE, path):
            text = f"host_path deleter only supports {_DELETABLE} but received provided {path}"
            await self._fail(volume, "VolumeFailedDelete", text)
        elif not meta.is_deleting(volume):
            with contextlib.suppress(NotFound):
                version = meta.resource_version(volume)
                await self.context.client.delete(self.kind, name, resource_version=version)

    def _report_mode(self, volume: Object, claim: Object) -> None:
        """Record an Event if the volume's `volumeMode` keeps it from being bound to its claim."""
        if volumes.same_mode(volume, claim):
            return
        text = (
            f'Cannot bind PersistentVolume to requested PersistentVolumeClaim "{meta.name(claim)}" '
            "due to incompatible volumeMode."
        )
        self.context.recorder.event(volume, WARNING, "VolumeMismatch", text)
        text = (
            f'Cannot bind PersistentVolume "{meta.name(volume)}" to requested '
            "PersistentVolumeClaim due to incompatible volumeMode."
        )
        self.context.recorder.event(claim, WARNING, "VolumeMismatch", text)

    async def _unbind(self, volume: Object) -> None:
        """Free a volume whose claim took another one. If a user reserved it, it stays reserved by
        name.
        """
        annotations, spec = dict(meta.annotations(volume)), dict(volume["spec"])
        if annotations.pop(volumes.BOUND_BY_CONTROLLER, None):
            del spec["claimRef"]
        else:
            spec["claimRef"] = {k: v for k, v in spec["claimRef"].items() if k != "uid"}
        metadata = {**meta.metadata(volume), "annotations": annotations}
        freed = {**volume, "metadata": metadata, "spec": spec}
        await self._set_phase(await self.context.client.update(self.kind, freed), "Available")

    async def _fail(self, volume: Object, reason: str, message: str) -> None:
        if (volume.get("status") or {}).get("phase") != "Failed":
            await self._set_phase(volume, "Failed", message)
            self.context.recorder.event(volume, WARNING, reason, message)

    async def _set_phase(self, volume: Object, phase: str, message: str = "") -> Object:
        if (volume.get("status") or {}).get("phase") == phase:
            return volume
        status = {"phase": phase} | ({"message": message} if message else {})
        return await self.context.client.update(self.kind, {**volume, "status": status}, "status")


def _has_provisioner(volume: Object) -> bool:
    """Whether an external provisioner or CSI driver is responsible for deleting the volume."""
    return volumes.PROVISIONED_BY in meta.annotations(volume) or "csi" in volume["spec"]
