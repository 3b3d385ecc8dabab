"""PersistentVolume (core/v1)."""

from typing import Any

from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy, fill_fields
from podling.controlplane.apiserver.strategies.storage.persistent_volume_sources import (
    DEFAULTS,
    SOURCES,
    iscsi_length_errors,
    validate_source,
)
from podling.controlplane.apiserver.strategies.strategy import WriteContext
from podling.controlplane.apiserver.strategies.validation.affinity_validation import (
    validate_node_selector,
)
from podling.controlplane.apiserver.strategies.validation.metadata_validation import IMMUTABLE
from podling.controlplane.apiserver.strategies.validation.rules import (
    forbidden,
    immutable,
    maybe_one_of,
    required,
    same,
    under,
    value_at,
)
from podling.controlplane.apiserver.strategies.validation.value_rules import (
    not_empty,
    required_value,
    text,
    unless_empty,
    value,
)
from podling.kube.objects import meta, names, quantity, timestamps, volume_state
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import fill, fill_zero, section
from podling.kube.objects.meta import Object

ACCESS_MODES = ("ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod")
VOLUME_MODES = ("Block", "Filesystem")
POLICIES = ("Delete", "Recycle", "Retain")
CLASS_ANNOTATION = "volume.beta.kubernetes.io/storage-class"
OPTIONS_ANNOTATION = "volume.beta.kubernetes.io/mount-options"

_ANNOTATIONS = {
    CLASS_ANNOTATION: 'deprecated since v1.8; use "storageClassName" attribute instead',
    OPTIONS_ANNOTATION: 'deprecated since v1.31; use "mountOptions" attribute instead',
}
_DEPRECATED = {
    "cephfs": "deprecated in v1.28, non-functional in v1.31+",
    "photonPersistentDisk": "deprecated in v1.11, non-functional in v1.16+",
    "scaleIO": "deprecated in v1.16, non-functional in v1.22+",
    "storageos": "deprecated in v1.22, non-functional in v1.25+",
    "glusterfs": "deprecated in v1.25, non-functional in v1.26+",
    "rbd": "deprecated in v1.28, non-functional in v1.31+",
}
_RECYCLING = (
    "spec.persistentVolumeReclaimPolicy: The Recycle reclaim policy is deprecated. Instead, the "
    "recommended approach is to use dynamic provisioning."
)


def validate_access_modes(spec: Object, path: str) -> list[FieldError]:
    """Validate the access modes of a PersistentVolume or claim."""
    modes, path = spec.get("accessModes") or (), f"{path}.accessModes"
    errors = [
        FieldError.not_supported(path, mode, ACCESS_MODES)
        for mode in modes
        if mode not in ACCESS_MODES
    ]
    if "ReadWriteOncePod" in modes and set(modes) & set(ACCESS_MODES[:3]):
        detail = "may not use ReadWriteOncePod with other access modes"
        errors.append(FieldError.forbidden(path, detail))
    return errors


def positive_quantity(amount: Any, path: str) -> list[FieldError]:
    if quantity.parse(amount).nanos > 0:
        return []
    return [FieldError.invalid(path, str(amount), "must be greater than zero")]


def _validate_capacity(spec: Object, path: str) -> list[FieldError]:
    capacity, path = spec.get("capacity") or {}, f"{path}.capacity"
    errors = [] if capacity else [FieldError.required(path)]
    if set(capacity) != {"storage"}:
        errors.append(FieldError.not_supported(path, capacity, ("storage",)))
    for name, amount in capacity.items():
        errors += positive_quantity(amount, f"{path}[{name}]")
    return errors


def _validate_local(spec: Object, path: str) -> list[FieldError]:
    if spec.get("local") is None or spec.get("nodeAffinity") is not None:
        return []
    return [FieldError.required(f"{path}.nodeAffinity", "Local volume requires node affinity")]


def _validate_recycling(spec: Object, path: str) -> list[FieldError]:
    root = (value_at(spec, "hostPath.path") or "").rstrip("/") == "" and spec.get("hostPath")
    if not root or spec.get("persistentVolumeReclaimPolicy") != "Recycle":
        return []
    detail = "may not be 'recycle' for a hostPath mount of '/'"
    return [FieldError.forbidden(f"{path}.persistentVolumeReclaimPolicy", detail)]


def _validate_attributes(spec: Object, path: str) -> list[FieldError]:
    if spec.get("volumeAttributesClassName") is None or spec.get("csi") is not None:
        return []
    detail = "has to be specified when using volumeAttributesClassName"
    return [FieldError.required(f"{path}.csi", detail)]


def _validate_portal(volume: Object, path: str) -> list[FieldError]:
    portal = value_at(volume, "spec.iscsi.targetPortal")
    details = iscsi_length_errors(volume.get("spec") or {}, meta.name(volume))
    return [FieldError.invalid("spec.iscsi.targetportal", portal, detail) for detail in details]


def _validate_inline_modes(spec: Object, path: str) -> list[FieldError]:
    return [
        FieldError.forbidden(f"{path}.{field}", f"{detail} {only} {_INLINE}")
        for field, only, detail in (
            ("persistentVolumeReclaimPolicy", "Retain", "may only be"),
            ("volumeMode", "Filesystem", "may not specify volumeMode other than"),
        )
        if spec.get(field, only) != only
    ]


_INLINE = "in the context of inline volumes"
INLINE_RULES = (
    forbidden(
        f"may not be specified {_INLINE}",
        "claimRef",
        "capacity",
        "nodeAffinity",
        "storageClassName",
    ),
    required("csi", f"has to be specified {_INLINE}"),
    required("accessModes"),
    validate_access_modes,
    validate_source,
    _validate_inline_modes,
)
"""The rules for the inline volume spec of a VolumeAttachment."""


class PersistentVolumeStrategy(DeclaredStrategy):
    has_status = True
    rules = (
        under(
            "spec",
            required("accessModes"),
            validate_access_modes,
            _validate_capacity,
            maybe_one_of("persistentVolumeReclaimPolicy", *POLICIES),
            under(
                "nodeAffinity",
                required_value(
                    "required",
                    validate_node_selector,
                    detail="must specify required node constraints",
                ),
            ),
            validate_source,
            _validate_local,
            _validate_recycling,
            value("storageClassName", text(names.dns_subdomain_errors)),
            maybe_one_of("volumeMode", *VOLUME_MODES),
            unless_empty("volumeAttributesClassName", text(names.dns_subdomain_errors)),
            value("volumeAttributesClassName", not_empty("an empty string is disallowed")),
            _validate_attributes,
        ),
        _validate_portal,
    )

    def default(self, obj: Object) -> None:
        spec = section(obj, "spec")
        fill_zero(spec, "persistentVolumeReclaimPolicy", "Retain")
        fill(spec, "volumeMode", "Filesystem")
        fill_zero(section(obj, "status"), "phase", "Pending")
        for field, values in DEFAULTS.items():
            if spec.get(field) is not None:
                fill_fields(spec[field], values)

    def prepare_create(self, obj: Object, context: WriteContext) -> None:
        since = timestamps.format_time(context.now)
        obj["status"] = {"phase": "Pending", "lastPhaseTransitionTime": since}

    def prepare_status(self, new: Object, old: Object, context: WriteContext) -> None:
        """Set `lastPhaseTransitionTime` when the phase changes, unless the client sets it."""
        super().prepare_status(new, old, context)
        status, before = section(new, "status"), old.get("status") or {}
        since = before.get("lastPhaseTransitionTime")
        if status.get("lastPhaseTransitionTime") not in (None, since):
            return
        if status.get("phase") != before.get("phase"):
            since = timestamps.format_time(context.now)
        if since is not None:
            status["lastPhaseTransitionTime"] = since

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        before, after = old.get("spec") or {}, new.get("spec") or {}
        errors = super().validate_update(new, old)
        if volume_state.arrives(new, old):
            before = before | {"csi": after["csi"], "nodeAffinity": None}
        if not same(_source(after, before), _source(before, before)):
            detail = "spec.persistentvolumesource is immutable after creation"
            errors.append(FieldError.forbidden("spec.persistentvolumesource", detail))
        errors += immutable(after, before, ("volumeMode",))
        affinity = after.get("nodeAffinity")
        if before.get("nodeAffinity") and not same(affinity, before["nodeAffinity"]):
            detail = f"{IMMUTABLE}, except for updating from beta label to GA"
            errors.append(FieldError.invalid("nodeAffinity", affinity, detail))
        if before.get("volumeAttributesClassName") and not after.get("volumeAttributesClassName"):
            detail = "update from non-nil value to nil is forbidden"
            errors.append(FieldError.forbidden("spec.volumeAttributesClassName", detail))
        return errors

    def warnings(self, obj: Object) -> list[str]:
        spec, annotations = obj.get("spec") or {}, meta.annotations(obj)
        return [
            *(
                f"metadata.annotations[{name}]: {detail}"
                for name, detail in _ANNOTATIONS.items()
                if name in annotations
            ),
            *([_RECYCLING] if spec.get("persistentVolumeReclaimPolicy") == "Recycle" else []),
            *(
                f"spec.{field}: {detail}"
                for field, detail in _DEPRECATED.items()
                if spec.get(field) is not None
            ),
        ]


def _source(spec: Object, before: Object) -> Object:
    """Return the immutable volume source, without a CSI expand secret that is being added."""
    source = {field: spec[field] for field in SOURCES if spec.get(field) is not None}
    if "csi" in source and not value_at(before, "csi.controllerExpandSecretRef"):
        source["csi"] = {**source["csi"], "controllerExpandSecretRef": None}
    return source
