"""The DefaultStorageClass admission plugin.

It assigns the default class to a new PersistentVolumeClaim that names no StorageClass.
"""

from podling.controlplane.apiserver.admission.attributes import CREATE, Admission
from podling.controlplane.apiserver.admission.listers import Existing
from podling.controlplane.apiserver.admission.rules import default_class
from podling.kube import kinds
from podling.kube.objects import volumes


class DefaultStorageClass:
    applies_to = (kinds.PERSISTENT_VOLUME_CLAIM,)
    operations = (CREATE,)

    def __init__(self, classes: Existing) -> None:
        self._classes = classes

    async def mutate(self, admission: Admission) -> None:
        if admission.obj is not None and not admission.subresource:
            default_class.assign(
                admission.obj,
                "storageClassName",
                volumes.CLASS_ANNOTATION,
                self._classes.all(),
                volumes.DEFAULT_MARKS,
            )
