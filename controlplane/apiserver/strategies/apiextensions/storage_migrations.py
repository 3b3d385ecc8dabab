"""StorageVersionMigration (API group storagemigration.k8s.io/v1)."""

from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy
from podling.controlplane.apiserver.strategies.validation.condition_rules import conditions
from podling.controlplane.apiserver.strategies.validation.metadata_validation import IMMUTABLE
from podling.controlplane.apiserver.strategies.validation.rules import value_at
from podling.controlplane.apiserver.strategies.validation.value_rules import (
    required_value,
    text,
    unless_empty,
)
from podling.kube.objects import conditions as status_conditions
from podling.kube.objects import names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

SUCCEEDED, FAILED = "Succeeded", "Failed"


class StorageVersionMigrationStrategy(DeclaredStrategy):
    allow_unconditional_update = False
    has_status = True
    status_metadata = ()
    immutable = ("spec",)
    rules = (
        required_value(
            "spec.resource.resource",
            text(names.rfc1035_label_errors),
            detail="resource is required to be set",
        ),
        unless_empty("spec.resource.group", text(names.dns_subdomain_errors)),
    )
    status_rules = (conditions("conditions"),)

    def validate_status(self, new: Object, old: Object) -> list[FieldError]:
        """Check that a migration ends only once, and that its `resourceVersion` does not change."""
        errors, path = super().validate_status(new, old), "status.resourceVersion"
        before, after = value_at(old, path), value_at(new, path)
        if before and before != after:
            errors.append(FieldError.invalid(path, after or "", IMMUTABLE))
        ended = [type_ for type_ in (SUCCEEDED, FAILED) if _is_true(new, type_)]
        details = []
        if len(ended) == 2:
            details.append("Both success and failed conditions cannot be true at the same time")
        for type_, word in ((SUCCEEDED, "Success"), (FAILED, "Failed")):
            if _is_true(old, type_) and type_ not in ended:
                details.append(f"{word} condition cannot be set to false once it is true")
        found = value_at(new, "status.conditions")
        return errors + [FieldError.invalid("status.conditions", found, text) for text in details]


def _is_true(obj: Object, type_: str) -> bool:
    return status_conditions.status_of(obj, type_) == status_conditions.TRUE
