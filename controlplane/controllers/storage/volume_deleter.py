"""Deletes the released volumes of Podling's own drivers, after a week if they are a project's.

Deletion takes steps that survive a crash: the PersistentVolume is marked for deletion, its
directory is removed, and then its finalizer. A retained volume may instead be ordered to take the
place of another, which `volume_switcher` carries out.
"""

import contextlib

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.controlplane.controllers.storage.volume_folders import VolumeFolders
from podling.controlplane.controllers.storage.volume_provisioner import FINALIZER, RETRY
from podling.kube import kinds
from podling.kube.control.event_recorder import WARNING
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import meta, own_volumes, volume_retention, volumes
from podling.kube.objects.errors import Conflict
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_retention import Retention

SWITCH_SECONDS = 0.25


class VolumeDeleter(Controller):
    """Deletes the released volumes of the built-in drivers, with their directories."""

    def __init__(self, context: ControllerContext, workers: int, folders: VolumeFolders) -> None:
        volume = kinds.PERSISTENT_VOLUME
        super().__init__(context, volume, workers=workers, name="volume-deleter")
        self._folders = folders
        self._claims = context.informers.informer(kinds.PERSISTENT_VOLUME_CLAIM)
        self._namespaces = context.informers.informer(kinds.NAMESPACE)
        self.owners.add_index(volumes.INDEX, volumes.by_claim_or_class)
        self.also(self._claims, self._claimed)

    def _claimed(self, claim: Object) -> list[str]:
        return self.owners.keys_by_index(volumes.INDEX, meta.key(claim))

    async def reconcile(self, key: str) -> Result:
        volume = self.owners.get(key)
        if volume is None:
            return DONE
        if volume_retention.SWITCH in meta.annotations(volume):
            from podling.controlplane.controllers.storage.volume_switcher import VolumeSwitcher

            with contextlib.suppress(Conflict):
                await VolumeSwitcher(self.context.client, self.context.clock, volume).advance()
            return RequeueAfter(SWITCH_SECONDS)
        csi = volume["spec"].get("csi") or {}
        if csi.get("driver") not in own_volumes.DRIVERS:
            return DONE
        deletes = volume["spec"].get("persistentVolumeReclaimPolicy") == "Delete"
        retention = self._retention(volume)
        if retention and retention != volume_retention.of(volume):
            recorded = volume_retention.recorded(volume, retention)
            await self.context.client.update(self.kind, recorded)
        elif FINALIZER not in meta.finalizers(volume):
            provisioned = volumes.PROVISIONED_BY in meta.annotations(volume)
            if deletes and provisioned and not meta.is_deleting(volume):  # its policy was changed
                await self._set_finalizers(volume, [*meta.finalizers(volume), FINALIZER])
        elif not deletes:
            await self._let_go(volume)  # an administrator wants to keep what is in it
        elif volume_retention.is_due(volume):
            return await self._delete(volume)
        elif retention and retention.until and not retention.is_discarded:
            return RequeueAfter(retention.until - self.context.clock())
        return DONE

    def _retention(self, volume: Object) -> Retention | None:
        """Return the record that the volume should have now."""
        reference = volume["spec"].get("claimRef")
        claim = self._claims.view(volumes.claim_key(reference)) if reference else None
        if claim is None or meta.uid(claim) != reference.get("uid"):
            return volume_retention.after_release(volume, self.context.clock())
        namespace = self._namespaces.view(meta.namespace(claim)) or {}
        return volume_retention.while_claimed(volume, claim, namespace)

    async def _delete(self, volume: Object) -> Result:
        if not meta.is_deleting(volume):
            await self.context.client.delete(
                self.kind,
                meta.name(volume),
                uid=meta.uid(volume),
                resource_version=meta.resource_version(volume),
            )
            return DONE
        try:
            await self._folders.remove(volume["spec"]["csi"])
        except (OSError, ValueError) as error:
            self.context.recorder.event(volume, WARNING, "VolumeFailedDelete", str(error))
            return RequeueAfter(RETRY, repeats=True)
        await self._let_go(volume)
        return DONE

    async def _let_go(self, volume: Object) -> None:
        rest = [each for each in meta.finalizers(volume) if each != FINALIZER]
        await self._set_finalizers(volume, rest)

    async def _set_finalizers(self, volume: Object, finalizers: list[str]) -> None:
        metadata = {**meta.metadata(volume), "finalizers": finalizers}
        await self.context.client.update(self.kind, {**volume, "metadata": metadata})
