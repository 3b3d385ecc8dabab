"""Strategies for CSIDriver, CSINode, CSIStorageCapacity and VolumeAttachment."""

from typing import Any, ClassVar

from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy, Defaults
from podling.controlplane.apiserver.strategies.storage.persistent_volume_sources import driver_name
from podling.controlplane.apiserver.strategies.storage.persistent_volumes import INLINE_RULES
from podling.controlplane.apiserver.strategies.strategy import WriteContext
from podling.controlplane.apiserver.strategies.validation.metadata_validation import IMMUTABLE
from podling.controlplane.apiserver.strategies.validation.resource_validation import (
    validate_quantity,
)
from podling.controlplane.apiserver.strategies.validation.rules import (
    at_least,
    check,
    each,
    immutable,
    maybe_one_of,
    not_negative,
    same,
    selector,
    under,
    value_at,
)
from podling.controlplane.apiserver.strategies.validation.value_rules import (
    between,
    choice,
    longest,
    required_value,
    text,
    unique,
    value,
    values,
)
from podling.kube.objects import meta, names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import fill_zero, items, section
from podling.kube.objects.meta import Object

TOKEN_WARNING = (
    "spec.serviceAccountTokenInSecrets is unset; if supported by this CSI driver, set to true to "
    "prevent possible logging of tokens in volume attributes"
)
_subdomain = text(names.dns_subdomain_errors)


def _validate_token_place(spec: Object, path: str) -> list[FieldError]:
    place = spec.get("serviceAccountTokenInSecrets")
    if place is None or spec.get("tokenRequests"):
        return []
    detail = "serviceAccountTokenInSecrets is set but no tokenRequests are specified"
    return [FieldError.invalid(f"{path}.serviceAccountTokenInSecrets", place, detail)]


def _validate_period(seconds: int, path: str) -> list[FieldError]:
    detail = "must be greater than or equal to 10 seconds"
    return [] if seconds >= 10 else [FieldError.invalid(path, seconds, detail)]


class CSIDriverStrategy(DeclaredStrategy):
    allow_unconditional_update = False
    defaults = Defaults(
        {
            "spec.attachRequired": True,
            "spec.podInfoOnMount": False,
            "spec.storageCapacity": False,
            "spec.fsGroupPolicy": "ReadWriteOnceWithFSType",
            "spec.requiresRepublish": False,
            "spec.seLinuxMount": False,
            "spec.preventPodSchedulingIfMissing": False,
        }
    )
    rules = (
        under(
            "spec",
            maybe_one_of("fsGroupPolicy", "File", "None", "ReadWriteOnceWithFSType"),
            unique("tokenRequests", "audience"),
            each(
                "tokenRequests",
                value(
                    "expirationSeconds",
                    between(600, 2**63, "may not specify a duration less than 10 minutes"),
                    between(-(2**63), 2**32, "may not specify a duration larger than 2^32 seconds"),
                ),
            ),
            values("volumeLifecycleModes", choice("Persistent", "Ephemeral")),
            value("nodeAllocatableUpdatePeriodSeconds", _validate_period),
            _validate_token_place,
        ),
    )

    def default(self, obj: Object) -> None:
        super().default(obj)
        fill_zero(obj["spec"], "volumeLifecycleModes", ["Persistent"])

    def prepare_update(self, new: Object, old: Object, context: WriteContext) -> None:
        """Increment the generation when the spec changes; a new CSIDriver has none."""
        super().prepare_update(new, old, context)
        generation = meta.generation(old) + (not same(new.get("spec"), old.get("spec")))
        if generation:
            new["metadata"]["generation"] = generation

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        errors = super().validate_update(new, old)
        attach = value_at(new, "spec.attachRequired")
        if attach != value_at(old, "spec.attachRequired"):
            errors.append(FieldError.invalid("spec.attachedRequired", attach, IMMUTABLE))
        return errors + immutable(new, old, ("spec.volumeLifecycleModes",))

    def warnings(self, obj: Object) -> list[str]:
        spec = obj.get("spec") or {}
        unset = spec.get("tokenRequests") and spec.get("serviceAccountTokenInSecrets") is None
        return [TOKEN_WARNING] if unset else []


def _validate_node_id(node_id: str, path: str) -> list[FieldError]:
    detail = "must be 256 characters or less"
    return [] if len(node_id) <= 256 else [FieldError.invalid(path, node_id, detail)]


class CSINodeStrategy(DeclaredStrategy):
    allow_unconditional_update = False
    rules = (
        each(
            "spec.drivers",
            required_value("name", driver_name),
            required_value("nodeID", _validate_node_id),
            not_negative("allocatable.count"),
            unique("topologyKeys"),
            values("topologyKeys", text(names.qualified_name_errors)),
        ),
        unique("spec.drivers", "name"),
    )

    def default(self, obj: Object) -> None:
        section(obj, "spec")

    def prepare_create(self, obj: Object, context: WriteContext) -> None:
        super().prepare_create(obj, context)
        obj["status"] = {}  # volume health is an alpha feature: off

    def prepare_update(self, new: Object, old: Object, context: WriteContext) -> None:
        super().prepare_update(new, old, context)
        new["status"] = {}

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        """Reject changes to an existing driver entry, except for its allocatable volume count."""
        errors = super().validate_update(new, old)
        before = {driver.get("name"): driver for driver in items(old["spec"], "drivers")}
        for driver in items(new["spec"], "drivers"):
            known = before.get(driver.get("name"))
            if known is not None and not same(_immutable_fields(driver), _immutable_fields(known)):
                errors.append(FieldError.invalid("spec.drivers", driver, IMMUTABLE))
        return errors


def _immutable_fields(driver: Object) -> Object:
    return {field: found for field, found in driver.items() if field != "allocatable"}


class CSIStorageCapacityStrategy(DeclaredStrategy):
    allow_unconditional_update = False
    immutable = ("nodeTopology", "storageClassName")
    rules = (
        selector("nodeTopology"),
        lambda obj, path: _subdomain(obj.get("storageClassName") or "", "storageClassName"),
        value("capacity", validate_quantity),
    )


def _validate_attached(source: Object, path: str) -> list[FieldError]:
    name, inline = source.get("persistentVolumeName"), source.get("inlineVolumeSpec")
    detail = "must specify exactly one of inlineVolumeSpec and persistentVolumeName"
    if name is None and inline is None:
        return [FieldError.required(path, detail)]
    if name is not None and inline is not None:
        return [FieldError.forbidden(path, detail)]
    if inline is not None:
        return check(INLINE_RULES, inline, f"{path}.inlineVolumeSpec")
    if not name:
        detail = "must specify non empty persistentVolumeName"
        return [FieldError.required(f"{path}.persistentVolumeName", detail)]
    return _subdomain(name, f"{path}.persistentVolumeName")


def _error(field: str) -> Any:
    return under(field, value("message", longest(1024)), at_least(0, "errorCode"))


class VolumeAttachmentStrategy(DeclaredStrategy):
    allow_unconditional_update = False
    has_status = True
    new_status: ClassVar[Object] = {"attached": False}
    status_metadata = ()
    immutable = ("spec",)
    rules = (
        under(
            "spec",
            required_value("attacher", driver_name),
            lambda spec, path: _validate_attached(spec.get("source") or {}, f"{path}.source"),
            lambda spec, path: _subdomain(spec.get("nodeName") or "", f"{path}.nodeName"),
        ),
    )
    status_rules = (_error("attachError"), _error("detachError"))
