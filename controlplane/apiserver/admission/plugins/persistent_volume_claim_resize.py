"""The PersistentVolumeClaimResize admission plugin.

It lets a claim grow only if it is bound and its StorageClass allows volume expansion.
"""

from podling.controlplane.apiserver.admission.attributes import UPDATE, Admission
from podling.controlplane.apiserver.admission.listers import Existing
from podling.kube import kinds
from podling.kube.objects import volumes


class PersistentVolumeClaimResize:
    applies_to = (kinds.PERSISTENT_VOLUME_CLAIM,)
    operations = (UPDATE,)

    def __init__(self, classes: Existing) -> None:
        self._classes = classes

    async def validate(self, admission: Admission) -> None:
        if admission.subresource:
            return
        new, old = admission.obj, admission.old
        assert new is not None
        assert old is not None
        if volumes.requested(new) <= volumes.requested(old):
            return
        message = ""
        if (old.get("status") or {}).get("phase") != "Bound":
            message = "Only bound persistent volume claims can be expanded"
        elif not await self._may_grow(volumes.class_of(old)):
            message = (
                "only dynamically provisioned pvc can be resized and the storageclass that "
                "provisions the pvc must support resize"
            )
        if message:
            raise admission.forbidden(message)

    async def _may_grow(self, name: str) -> bool:
        found = await self._classes.find(name) if name else None
        return found is not None and bool(found.get("allowVolumeExpansion"))
