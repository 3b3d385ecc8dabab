"""Converts between workloads or custom resources and their autoscaling/v1 Scale.

A write to `/scale` is an update or apply of the Scale, whose managers are those of the object's
replica count. Source: apimachinery's `managedfields/scalehandler.go`.
"""

from collections.abc import Mapping
from typing import Protocol

from podling.kube.custom import subresources
from podling.kube.kinds import REPLICATION_CONTROLLER, Kind
from podling.kube.objects import errors, label_selectors, meta
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object
from podling.kube.patches import field_sets, managed_fields, manager_entries
from podling.kube.patches.field_sets import EMPTY, FieldSet, field_set
from podling.kube.patches.manager_entries import APPLY, Writer

SCALE = Kind("autoscaling", "v1", "Scale", "scales", True)
NOT_NEGATIVE = "must be greater than or equal to 0"
REPLICAS = field_set("spec.replicas")
_SPEC_PATH = "specReplicasPath"
_METADATA = ("name", "namespace", "uid", "resourceVersion", "creationTimestamp")


class Scaling(Protocol):
    """Reads and writes the replica count of a kind, for its `/scale` subresource."""

    def scale_of(self, obj: Object) -> Object:
        """Return the Scale of an object."""

    def missing_replicas(self, obj: Object) -> str:
        """Return the path of the replica count if the object lacks it, or else ""."""

    def replicas_field(self, api_version: str) -> FieldSet | None:
        """Return the replica count as a field of a version; None if there is no such version."""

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
        replicas = spec.get("replicas")
        return {
            "kind": "Scale",
            "apiVersion": "autoscaling/v1",
            "metadata": {field: metadata[field] for field in _METADATA if metadata.get(field)},
            "spec": {"replicas": replicas} if replicas else {},
            "status": shown,
        }

    def missing_replicas(self, obj: Object) -> str:
        return ""

    def replicas_field(self, api_version: str) -> FieldSet | None:
        return REPLICAS

    def set_replicas(self, obj: Object, replicas: int) -> Object:
        return {**obj, "spec": {**obj["spec"], "replicas": replicas}}


class CustomScaling:
    """The `Scaling` of a custom resource, which uses the field paths in its CRD."""

    def __init__(self, api_version: str, versions: Mapping[str, Mapping[str, str]]) -> None:
        """`versions` has the `subresources.scale` of every apiVersion; empty if it has none."""
        self._paths = versions[api_version]
        self._versions = versions

    def missing_replicas(self, obj: Object) -> str:
        return "" if subresources.has_replicas(obj, self._paths) else self._paths[_SPEC_PATH]

    def replicas_field(self, api_version: str) -> FieldSet | None:
        paths = self._versions.get(api_version)
        if paths is None:
            return None
        return field_set(paths[_SPEC_PATH].removeprefix(".")) if paths else EMPTY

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


def with_managers(obj: Object, scaling: Scaling) -> Object:
    """Return the object's Scale, with an entry for each manager that owns the replica count."""
    entries = [
        _writer(entry, SCALE.api_version).entry(REPLICAS, entry.get("time") or "")
        for entry in manager_entries.distinct(manager_entries.of(obj))
        if _owns(entry, scaling.replicas_field(entry["apiVersion"]) or EMPTY)
    ]
    return managed_fields.with_entries(scaling.scale_of(obj), entries)


def apply_scale(obj: Object, scale: Object, scaling: Scaling) -> Object:
    """Return a copy of the object with the Scale's replicas, managers, UID and resourceVersion."""
    replicas = (scale.get("spec") or {}).get("replicas") or 0
    new = scaling.set_replicas(obj, replicas)
    new["metadata"] = dict(meta.metadata(obj))
    for field in ("uid", "resourceVersion"):
        if given := meta.metadata(scale).get(field):
            new["metadata"][field] = given
    return managed_fields.with_entries(new, _managers(obj, scale, scaling))


def _managers(obj: Object, scale: Object, scaling: Scaling) -> list[Object]:
    """Return the object's entries, in which the Scale's managers own the replica count.

    Upstream recognizes only appliers. Any other owner loses even an unchanged count to a second
    entry, which the next write discards. So that write is stored even if it changes nothing else.
    """
    owners = {
        _writer(entry, SCALE.api_version).identity: entry
        for entry in manager_entries.of(scale)
        if _owns(entry, REPLICAS)
    }
    entries = {}
    for entry in manager_entries.distinct(manager_entries.of(obj)):
        field = scaling.replicas_field(entry["apiVersion"])
        identity = _writer(entry, entry["apiVersion"]).identity
        if field is None:
            continue
        fields = entry["fieldsV1"]
        if _owns(entry, field):
            if identity in owners:
                del owners[identity]
            else:
                fields = field_sets.without(fields, field)
        if fields:
            entries[identity] = {**entry, "fieldsV1": fields}
    field = scaling.replicas_field(obj["apiVersion"]) or EMPTY
    duplicates = []
    for entry in owners.values():
        writer = _writer(entry, obj["apiVersion"])
        known = entries.get(writer.identity, {})
        if writer.operation == APPLY or not known:
            entries[writer.identity] = writer.entry(field, known.get("time") or "")
        else:
            duplicates.append(writer.entry(field, ""))
    return manager_entries.ordered([*duplicates, *entries.values()])


def _writer(entry: Object, api_version: str) -> Writer:
    return Writer(entry["manager"], entry["operation"], api_version, entry.get("subresource", ""))


def _owns(entry: Object, field: FieldSet) -> bool:
    return bool(field_sets.overlap(entry["fieldsV1"], field))


def validate_scale(scale: Object) -> list[FieldError]:
    """Validate a Scale that a client sent."""
    replicas = (scale.get("spec") or {}).get("replicas") or 0
    if replicas < 0:
        return [FieldError.invalid("spec.replicas", replicas, NOT_NEGATIVE)]
    return []
