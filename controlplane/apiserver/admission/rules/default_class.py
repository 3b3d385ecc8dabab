"""Assigns the default StorageClass or IngressClass to an object that names no class."""

from collections.abc import Iterable

from podling.kube.objects import meta, volumes
from podling.kube.objects.meta import Object


def assign(
    obj: Object, field: str, annotation: str, classes: Iterable[Object], marks: tuple[str, ...]
) -> None:
    """Set `spec[field]` to the class that has one of the annotations `marks` set to `true`.

    Nothing changes if the object has the field, even an empty one, or the legacy `annotation`.
    """
    spec = obj.setdefault("spec", {})
    if spec.get(field) is not None or annotation in meta.annotations(obj):
        return
    if name := volumes.default_of(list(classes), marks):
        spec[field] = name
