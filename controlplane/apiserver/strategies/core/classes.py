"""Classes that pods name: PriorityClass and RuntimeClass."""

from typing import Any

from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy, Defaults
from podling.controlplane.apiserver.strategies.validation.metadata_validation import validate_labels
from podling.controlplane.apiserver.strategies.validation.resource_validation import (
    validate_resources,
)
from podling.controlplane.apiserver.strategies.validation.rules import maybe_one_of
from podling.controlplane.apiserver.strategies.validation.toleration_validation import (
    validate_tolerations,
)
from podling.controlplane.apiserver.strategies.validation.value_rules import unique
from podling.controlplane.apiserver.strategies.validation.values_validation import dns_label
from podling.kube.objects import meta
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

HIGHEST_USER_PRIORITY = 10**9
SYSTEM_PRIORITIES = {
    "system-cluster-critical": 2 * HIGHEST_USER_PRIORITY,
    "system-node-critical": 2 * HIGHEST_USER_PRIORITY + 1000,
}
_SYSTEM = "system-"


class PriorityClassStrategy(DeclaredStrategy):
    has_generation = True
    defaults = Defaults({"preemptionPolicy": "PreemptLowerPriority", "value": 0})
    immutable = ("value", "preemptionPolicy")
    rules = (maybe_one_of("preemptionPolicy", "PreemptLowerPriority", "Never"),)

    def generation_of(self, obj: Object) -> Any:
        """Return nothing, so that the generation stays 1."""

    def validate(self, obj: Object) -> list[FieldError]:
        errors, name, value = super().validate(obj), meta.name(obj), obj.get("value") or 0
        if name.startswith(_SYSTEM):
            if text := _system_error(name, value, obj.get("globalDefault") or False):
                reserved = (
                    "priority class names with 'system-' prefix are reserved for system use only"
                )
                errors.append(FieldError.forbidden("metadata.name", f"{reserved}. error: {text}"))
        elif value > HIGHEST_USER_PRIORITY:
            text = f"maximum allowed value of a user defined priority is {HIGHEST_USER_PRIORITY}"
            errors.append(FieldError.forbidden("value", text))
        return errors


def _system_error(name: str, value: int, is_default: bool) -> str:
    expected = SYSTEM_PRIORITIES.get(name)
    if expected is None:
        return f"{name} is not a known system priority class"
    if value != expected:
        return f"value of {name} PriorityClass must be {expected}"
    return f"globalDefault of {name} PriorityClass must be false" if is_default else ""


class RuntimeClassStrategy(DeclaredStrategy):
    allow_create_on_update = True
    allow_unconditional_update = False
    immutable = ("handler",)

    def validate(self, obj: Object) -> list[FieldError]:
        errors, handler = super().validate(obj), obj.get("handler") or ""
        errors += dns_label(handler, "handler")
        overhead = (obj.get("overhead") or {}).get("podFixed") or {}
        errors += validate_resources({"limits": overhead}, "overhead")
        scheduling = obj.get("scheduling") or {}
        errors += validate_labels(scheduling.get("nodeSelector") or {}, "scheduling.nodeSelector")
        errors += unique("tolerations")(scheduling, "scheduling")
        return errors + validate_tolerations(scheduling, "scheduling")
