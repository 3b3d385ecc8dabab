"""PersistentVolumeClaim (core/v1)."""

import copy
from typing import Any, ClassVar

from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy
from podling.controlplane.apiserver.strategies.storage.persistent_volumes import (
    CLASS_ANNOTATION,
    VOLUME_MODES,
    positive_quantity,
    validate_access_modes,
)
from podling.controlplane.apiserver.strategies.strategy import WriteContext
from podling.controlplane.apiserver.strategies.validation.rules import (
    Rule,
    immutable,
    maybe_one_of,
    required,
    same,
    selector,
    under,
    value_at,
)
from podling.controlplane.apiserver.strategies.validation.value_rules import (
    choice,
    text,
    unless_empty,
    value,
)
from podling.controlplane.apiserver.users import CONTROLLER_MANAGER
from podling.kube.objects import meta, names, quantity
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import fill, fill_zero, section
from podling.kube.objects.meta import Object

STORAGE = "spec.resources.requests.storage"
CLAIM, SNAPSHOT = ("", "PersistentVolumeClaim"), ("snapshot.storage.k8s.io", "VolumeSnapshot")
"""The API group and kind of the two data sources that every server supports."""

_RESIZE_STATES = (
    "ControllerResizeInProgress", "ControllerResizeInfeasible", "NodeResizeInProgress",
    "NodeResizeInfeasible", "NodeResizePending",
)  # fmt: skip
_FROZEN = (
    "spec is immutable after creation except resources.requests and volumeAttributesClassName for "
    "bound claims"
)


def _validate_size(spec: Object, path: str) -> list[FieldError]:
    size, path = value_at(spec, "resources.requests.storage"), f"{path}.resources[storage]"
    return [FieldError.required(path)] if size is None else positive_quantity(size, path)


def _validate_source_kind(source: Object, path: str) -> list[FieldError]:
    kind = source.get("kind") or ""
    if source.get("apiGroup") or kind == CLAIM[1]:
        return []
    detail = "must be 'PersistentVolumeClaim' when referencing the default apiGroup"
    return [FieldError.invalid(path, kind, detail)]


def _source(field: str) -> Rule:
    return under(
        field,
        required("name"),
        required("kind"),
        _validate_source_kind,
        unless_empty("apiGroup", text(names.dns_subdomain_errors)),
        unless_empty("namespace", text(names.dns_label_errors)),
    )


def _validate_sources(spec: Object, path: str) -> list[FieldError]:
    """Check that `dataSourceRef` agrees with its predecessor `dataSource`."""
    source, reference = spec.get("dataSource"), spec.get("dataSourceRef")
    if source is None or reference is None:
        return []
    if reference.get("namespace"):
        detail = "may not be specified when dataSourceRef.namespace is specified"
    elif any(source.get(field) != reference.get(field) for field in ("apiGroup", "kind", "name")):
        detail = "must match dataSourceRef"
    else:
        return []
    return [FieldError.invalid(path, f"{path}.dataSource", detail)]


def _amounts(amounts: Object, path: str) -> list[FieldError]:
    return [
        FieldError.invalid(f"{path}[{name}]", amount, "must be a valid resource quantity")
        for name, amount in amounts.items()
        if quantity.parse(amount).nanos < 0
    ]


def _resource_keys(found: Object, path: str) -> list[FieldError]:
    """Check that each resource name is `storage` or a vendor's qualified name."""
    errors = []
    for name in found:
        is_native = "/" not in name or "kubernetes.io/" in name
        errors += (choice("storage") if is_native else text(names.qualified_name_errors))(
            name, path
        )
    return errors


def _resize_states(states: Object, path: str) -> list[FieldError]:
    return [error for state in states.values() for error in choice(*_RESIZE_STATES)(state, path)]


class PersistentVolumeClaimStrategy(DeclaredStrategy):
    has_status = True
    new_status: ClassVar[Object] = {"phase": "Pending"}
    rules = (
        under(
            "spec",
            required("accessModes", "at least 1 access mode is required"),
            selector("selector"),
            validate_access_modes,
            _validate_size,
            unless_empty("storageClassName", text(names.dns_subdomain_errors)),
            maybe_one_of("volumeMode", *VOLUME_MODES),
            _source("dataSource"),
            _source("dataSourceRef"),
            _validate_sources,
            unless_empty("volumeAttributesClassName", text(names.dns_subdomain_errors)),
        ),
    )
    status_rules = (
        value("capacity", _amounts),
        value("allocatedResources", _resource_keys, _amounts),
        value("allocatedResourceStatuses", _resource_keys, _resize_states),
    )

    def default(self, obj: Object) -> None:
        fill(section(obj, "spec"), "volumeMode", "Filesystem")
        fill_zero(section(obj, "status"), "phase", "Pending")

    def prepare_create(self, obj: Object, context: WriteContext) -> None:
        super().prepare_create(obj, context)
        if context.user.name == CONTROLLER_MANAGER:
            # In the claim templates of earlier releases, an empty mode stands for the default.
            fill_zero(obj["spec"], "volumeMode", "Filesystem")
        _sync_data_source(obj["spec"], {})

    def prepare_update(self, new: Object, old: Object, context: WriteContext) -> None:
        super().prepare_update(new, old, context)
        _sync_data_source(new["spec"], old.get("spec") or {})

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        errors, before, after = super().validate_update(new, old), old["spec"], new["spec"]
        if not same(_fixed(new, old), _fixed(old, old)):
            errors.append(FieldError.forbidden("spec", _FROZEN))
        errors += immutable(after, before, ("volumeMode",))
        errors += _validate_class_annotation(new, old)
        return errors + _validate_reduced_request(new, old) + _validate_attributes(new, old)

    def warnings(self, obj: Object) -> list[str]:
        warnings = []
        if CLASS_ANNOTATION in meta.annotations(obj):
            warnings.append(
                f"metadata.annotations[{CLASS_ANNOTATION}]: deprecated since v1.8; use "
                '"storageClassName" attribute instead'
            )
        for field in ("requests", "limits"):
            size = value_at(obj, f"spec.resources.{field}.storage")
            if size is not None and quantity.parse(size).nanos % quantity.NANO:
                warnings.append(
                    f'spec.resources.{field}[storage]: fractional byte value "{size}" is invalid, '
                    "must be an integer"
                )
        return warnings


def _validate_class_annotation(new: Object, old: Object) -> list[FieldError]:
    """Reject changes to the storage class annotation, other than moving it into the field."""
    after, before = (meta.annotations(each).get(CLASS_ANNOTATION) for each in (new, old))
    is_moved = (
        old["spec"].get("storageClassName") is None
        and new["spec"].get("storageClassName") == before
        and after is None
    )
    if (after or "") == (before or "") or is_moved:
        return []
    path = f"metadata.annotations.{CLASS_ANNOTATION}"
    return [FieldError.invalid(path, after or "", "field is immutable")]


def _sync_data_source(spec: Object, before: Object) -> None:
    """Fill in `dataSource` from `dataSourceRef`, or the reverse.

    Values that `dataSource` has always ignored are still ignored.
    """
    if value_at(spec, "dataSourceRef.namespace") and not before.get("dataSourceRef"):
        del spec["dataSourceRef"]  # The feature gate CrossNamespaceVolumeDataSource is disabled.
    source, reference = spec.get("dataSource"), spec.get("dataSourceRef")
    was_there = before.get("dataSource") is not None or before.get("dataSourceRef") is not None
    if source is not None and reference is None:
        kind = source.get("apiGroup") or "", source.get("kind")
        if was_there or kind in (CLAIM, SNAPSHOT):
            spec["dataSourceRef"] = dict(source)
        else:
            del spec["dataSource"]
    elif reference is not None and source is None and not reference.get("namespace"):
        spec["dataSource"] = {
            field: reference[field] for field in ("apiGroup", "kind", "name") if field in reference
        }


def _fixed(claim: Object, old: Object) -> Any:
    """Return the immutable part of a claim's spec, for an update of `old`."""
    spec, before = copy.deepcopy(claim["spec"]), old["spec"]
    if not before.get("volumeName"):
        spec.pop("volumeName", None)
    if before.get("storageClassName") is None:
        annotated = meta.annotations(old).get(CLASS_ANNOTATION)
        if annotated is None or spec.get("storageClassName") == annotated:
            spec.pop("storageClassName", None)
    if value_at(old, "status.phase") == "Bound":
        spec.pop("volumeAttributesClassName", None)
        (value_at(spec, "resources.requests") or {}).pop("storage", None)
    return spec


def _validate_reduced_request(new: Object, old: Object) -> list[FieldError]:
    """Allow a smaller storage request, to retry a failed expansion, only above the capacity."""
    size, before = value_at(new, STORAGE), value_at(old, STORAGE)
    if size is None or before is None or quantity.parse(size) >= quantity.parse(before):
        return []
    if quantity.parse(size) > quantity.parse(value_at(old, "status.capacity.storage") or 0):
        return []
    return [FieldError.forbidden(STORAGE, "field can not be less than status.capacity")]


def _validate_attributes(new: Object, old: Object) -> list[FieldError]:
    name = value_at(new, "spec.volumeAttributesClassName")
    if name or not value_at(old, "status.currentVolumeAttributesClassName"):
        return []
    detail = (
        f"update to {'nil' if name is None else 'empty string'} is forbidden when "
        "status.currentVolumeAttributesClassName is not nil"
    )
    return [FieldError.forbidden("spec.volumeAttributesClassName", detail)]
