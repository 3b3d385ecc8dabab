"""Admission of what refers to classes, and of volumes.

Source: the Kubernetes document "Admission control in Kubernetes", sections DefaultStorageClass,
DefaultIngressClass, PersistentVolumeClaimResize and StorageObjectInUseProtection.
"""

from dataclasses import dataclass

from podling.controlplane.apiserver.admission.chain import CREATE, UPDATE, Admission
from podling.controlplane.apiserver.admission.listers import Existing
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.watch_cache.watch_cache import WatchCache
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import errors, meta, volumes
from podling.kube.objects.meta import Object

FINALIZERS = {
    kinds.PERSISTENT_VOLUME: "kubernetes.io/pv-protection",
    kinds.PERSISTENT_VOLUME_CLAIM: "kubernetes.io/pvc-protection",
    kinds.VOLUME_ATTRIBUTES_CLASS: "kubernetes.io/vac-protection",
}
"""A controller removes them when the object is deleted and no longer in use."""


@dataclass(frozen=True, slots=True)
class Classified:
    """How objects of a kind name their class."""

    classes: Kind
    field: str
    """Of the spec."""
    annotation: str
    """What the field was before there was one."""
    marks: tuple[str, ...]
    """Annotations of which one is `true` for the default class."""


CLASSIFIED = {
    kinds.INGRESS: Classified(
        kinds.INGRESS_CLASS,
        "ingressClassName",
        "kubernetes.io/ingress.class",
        ("ingressclass.kubernetes.io/is-default-class",),
    ),
    kinds.PERSISTENT_VOLUME_CLAIM: Classified(
        kinds.STORAGE_CLASS,
        "storageClassName",
        volumes.CLASS_ANNOTATION,
        volumes.DEFAULT_MARKS,
    ),
}


class DefaultClass:
    """A new object of `kind` that names no class gets the default one; "" counts as a name."""

    def __init__(self, kind: Kind, cache: WatchCache, catalogue: Catalogue) -> None:
        self.applies_to = (kind,)
        self._cache = cache
        self._catalogue = catalogue

    async def mutate(self, admission: Admission) -> None:
        if admission.operation != CREATE or admission.subresource:
            return
        found = CLASSIFIED[admission.kind]
        assert admission.obj is not None
        spec = admission.obj.setdefault("spec", {})
        is_named = spec.get(found.field) is not None
        if is_named or found.annotation in meta.annotations(admission.obj):
            return
        name = volumes.default_of(self._classes(found.classes), found.marks)
        if name:
            spec[found.field] = name

    async def validate(self, admission: Admission) -> None:
        """Whether the class exists is checked by its provisioner."""

    def _classes(self, kind: Kind) -> list[Object]:
        resource = self._catalogue.of(kind)
        entries = self._cache.of(resource).snapshot(resource.storage_range())
        return [entry.decode() for entry in entries]


class PersistentVolumeClaimResize:
    """Claims that are bound may ask for more, if their class lets volumes grow."""

    applies_to = (kinds.PERSISTENT_VOLUME_CLAIM,)

    def __init__(self, classes: Existing) -> None:
        self._classes = classes

    async def mutate(self, admission: Admission) -> None:
        """Changes nothing."""

    async def validate(self, admission: Admission) -> None:
        if admission.operation != UPDATE or admission.subresource:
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
            raise errors.Forbidden(kind=admission.kind, name=admission.name, message=message)

    async def _may_grow(self, name: str) -> bool:
        found = await self._classes.find(name) if name else None
        return found is not None and bool(found.get("allowVolumeExpansion"))


class StorageObjectInUseProtection:
    """Volumes, claims and their attribute classes stay while they are in use."""

    applies_to = tuple(FINALIZERS)

    async def mutate(self, admission: Admission) -> None:
        finalizer = FINALIZERS[admission.kind]
        if admission.operation != CREATE or admission.subresource:
            return
        assert admission.obj is not None
        finalizers = admission.obj["metadata"].setdefault("finalizers", [])
        if finalizer not in finalizers:
            finalizers.append(finalizer)

    async def validate(self, admission: Admission) -> None:
        """Nothing to check."""
