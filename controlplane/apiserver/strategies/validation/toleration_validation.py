"""Validation of the tolerations of a pod or a RuntimeClass."""

from podling.controlplane.apiserver.strategies.validation import values_validation
from podling.kube.objects import names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

TAINT_EFFECTS = ("NoExecute", "NoSchedule", "PreferNoSchedule")
TOLERATION_OPERATORS = ("Equal", "Exists")


def validate_tolerations(spec: Object, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    for index, toleration in enumerate(spec.get("tolerations") or ()):
        errors += _validate_toleration(toleration, f"{path}.tolerations[{index}]")
    return errors


def _validate_toleration(toleration: Object, path: str) -> list[FieldError]:
    key, operator = toleration.get("key") or "", toleration.get("operator") or "Equal"
    effect, value = toleration.get("effect") or "", toleration.get("value") or ""
    errors = []
    if key:
        texts = names.qualified_name_errors(key)
        errors += [FieldError.invalid(f"{path}.key", key, text) for text in texts]
    elif operator != "Exists":
        text = (
            "operator must be Exists when `key` is empty, which means "
            '"match all values and all keys"'
        )
        errors.append(FieldError.invalid(f"{path}.operator", operator, text))
    if operator not in TOLERATION_OPERATORS:
        where = f"{path}.operator"
        errors.append(FieldError.not_supported(where, operator, TOLERATION_OPERATORS))
    elif operator == "Exists" and value:
        text = "value must be empty when `operator` is 'Exists'"
        errors.append(FieldError.invalid(f"{path}.operator", value, text))
    elif value:
        texts = names.label_value_errors(value)
        errors += [FieldError.invalid(f"{path}.operator", value, text) for text in texts]
    if toleration.get("tolerationSeconds") is not None and effect != "NoExecute":
        text = "effect must be 'NoExecute' when `tolerationSeconds` is set"
        errors.append(FieldError.invalid(f"{path}.effect", effect, text))
    return errors + values_validation.maybe_one_of(toleration, "effect", TAINT_EFFECTS, path)
