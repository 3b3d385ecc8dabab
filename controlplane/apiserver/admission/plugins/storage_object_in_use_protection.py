"""The StorageObjectInUseProtection admission plugin.

It adds a finalizer to new PersistentVolumes, claims and VolumeAttributesClasses, so that they are
not removed while in use.
"""

from podling.controlplane.apiserver.admission.attributes import CREATE, Admission
from podling.kube import kinds

FINALIZERS = {
    kinds.PERSISTENT_VOLUME: "kubernetes.io/pv-protection",
    kinds.PERSISTENT_VOLUME_CLAIM: "kubernetes.io/pvc-protection",
    kinds.VOLUME_ATTRIBUTES_CLASS: "kubernetes.io/vac-protection",
}
"""A controller removes them when the object is deleted and no longer in use."""


class StorageObjectInUseProtection:
    applies_to = tuple(FINALIZERS)
    operations = (CREATE,)

    async def mutate(self, admission: Admission) -> None:
        finalizer = FINALIZERS[admission.kind]
        if admission.subresource:
            return
        assert admission.obj is not None
        finalizers = admission.obj["metadata"].setdefault("finalizers", [])
        if finalizer not in finalizers:
            finalizers.append(finalizer)
