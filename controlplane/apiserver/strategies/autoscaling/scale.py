"""Converts between workloads or custom resources and their autoscaling/v1 Scale."""

from collections.abc import Mapping
from typing import Protocol

from podling.kube.custom import subresources
from podling.kube.kinds import REPLICATION_CONTROLLER, Kind
from podling.kube.objects import errors, label_selectors, meta
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

SCALE = Kind("autoscaling", "v1", "Scale", "scales", True)
NOT_NEGATIVE = "must be greater than or equal to 0"
_METADATA = ("name", "namespace", "uid", "resourceVersion", "creationTimestamp")


class Scaling(Protocol):
    """Reads and writes the replica count of a kind, for its `/scale` subresource."""

    def scale_of(self, obj: Object) -> Object:
        """Return the Scale of an object."""

    def set_replicas(self, obj: Object, replicas: int) -> Object:
        """A copy of the object with this number of replicas."""


class BuiltInScaling:
    """The `Scaling` of built-in workloads, which use `spec.replicas`."""

    def scale_of(self, obj: Object) -> Object:
        spec, status = obj.get("spec") or {}, obj.get("status") or {}
        metadata = meta.metadata(obj)
        shown: Object = {"replicas": status.get("replicas", 0)}
        if selector := spec.get("selector"):
            is_map = obj.get("kind") == REPLICATION_CONTROLLER.kind
            read = label_selectors.from_map if is_map else label_selectors.from_object
            shown["selector"] = str(read(selector))
        return {
            "kind": "Scale",
            "apiVersion": "autoscaling/v1",
            "metadata": {field: metadata[field] for field in _METADATA if metadata.get(field)},
            "spec": {"replicas": spec.get("replicas", 0)},
            "status": shown,
        }

    def set_replicas(self, obj: Object, replicas: int) -> Object:
        return {**obj, "spec": {**obj["spec"], "replicas": replicas}}


class CustomScaling:
    """The `Scaling` of a custom resource, which uses the field paths in its CRD."""

    def __init__(self, paths: Mapping[str, str]) -> None:
        """`paths` are the version's `subresources.scale`."""
        self._paths = paths

    def scale_of(self, obj: Object) -> Object:
        """Return the Scale. Raises errors.InternalError, as upstream, if a field has a wrong
        type.
        """
        try:
            return subresources.scale_of(obj, self._paths)
        except subresources.ScaleError as error:
            raise errors.InternalError(str(error)) from error

    def set_replicas(self, obj: Object, replicas: int) -> Object:
        try:
            return subresources.set_replicas(obj, self._paths, replicas)
        except subresources.ScaleError as error:
            raise errors.InternalError(str(error)) from error


def configuration(kind: Kind, scale: Object, scaling: Scaling) -> Object:
    """Turn an applied Scale into an apply configuration for `kind` that has only the replicas."""
    preconditions = {
        name: value
        for name, value in meta.metadata(scale).items()
        if name in ("name", "namespace", "uid", "resourceVersion", "managedFields")
    }
    obj: Object = {"apiVersion": kind.api_version, "kind": kind.kind, "metadata": preconditions}
    replicas = (scale.get("spec") or {}).get("replicas")
    return obj if replicas is None else scaling.set_replicas({**obj, "spec": {}}, replicas)


def apply_scale(obj: Object, scale: Object, scaling: Scaling) -> Object:
    """Return a copy of the object with the Scale's replicas, UID and resourceVersion."""
    replicas = (scale.get("spec") or {}).get("replicas") or 0
    new = scaling.set_replicas(obj, replicas)
    new["metadata"] = dict(meta.metadata(obj))
    for field in ("uid", "resourceVersion"):
        if given := meta.metadata(scale).get(field):
            new["metadata"][field] = given
    return new


def validate_scale(scale: Object) -> list[FieldError]:
    """Validate a Scale that a client sent."""
    replicas = (scale.get("spec") or {}).get("replicas") or 0
    if replicas < 0:
        return [FieldError.invalid("spec.replicas", replicas, NOT_NEGATIVE)]
    return []
