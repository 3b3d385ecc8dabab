"""Validation of the policy by which claims share a capacity of a device.

Source: kube-apiserver's `validateRequestPolicy`, texts included.
"""

from podling.controlplane.apiserver.strategies.validation.resource_validation import parsed
from podling.controlplane.apiserver.strategies.validation.rules import check
from podling.controlplane.apiserver.strategies.validation.value_rules import at_most, unique, value
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object
from podling.kube.objects.quantity import Quantity

_VALUES = (value("validValues", at_most(10)), unique("validValues"))


def validate_request_policy(capacity: Object, path: str) -> list[FieldError]:
    """Validate the `requestPolicy`, at `path`, of a DeviceCapacity."""
    policy = capacity.get("requestPolicy") or {}
    given = [field for field in ("validValues", "validRange") if policy.get(field) is not None]
    if not given:
        return []
    if len(given) > 1:
        detail = (
            'exactly one policy can be specified, cannot specify "validValues" and "validRange" '
            "at the same time"
        )
        return [FieldError.forbidden(path, detail)]
    if policy.get("default") is None:
        return [FieldError.required(f"{path}.default", f"required when {given[0]} is defined")]
    validate = _validate_values if given == ["validValues"] else _validate_range
    errors = validate(policy, parsed(capacity["value"]), f"{path}.{given[0]}")
    return errors + check(_VALUES, policy, path)


def _validate_values(policy: Object, total: Quantity, path: str) -> list[FieldError]:
    errors, options = [], [parsed(option) for option in policy["validValues"]]
    for index, option in enumerate(options):
        if index and option < options[index - 1]:
            detail = "values must be sorted in ascending order"
            errors.append(FieldError.invalid(f"{path}[{index}]", str(option), detail))
        if option > total:
            detail = f"option is larger than capacity value: {total}"
            errors.append(FieldError.invalid(f"{path}[{index}]", str(option), detail))
    if parsed(policy["default"]) not in options:
        detail = "default value is not valid according to the requestPolicy"
        errors.append(FieldError.invalid(path, policy["default"], detail))
    return errors


def _validate_range(policy: Object, total: Quantity, path: str) -> list[FieldError]:
    limits = {field: parsed(amount) for field, amount in policy["validRange"].items()}
    if "min" not in limits:
        return [FieldError.required(f"{path}.min", "required when validRange is defined")]
    default = parsed(policy["default"])
    least, most, step = limits["min"], limits.get("max"), limits.get("step")
    too_large = f"is larger than capacity value: {total}"
    rows = [
        (least > total, "min", least, f"min {too_large}"),
        (default < least, "default", default, f"default is less than min: {least}"),
    ]
    if most is not None:
        rows += [
            (least > most, "max", least, f"min is larger than max: {most}"),
            (most > total, "max", most, f"max {too_large}"),
            (default > most, "default", default, f"default is more than max: {most}"),
        ]
    if step is not None:
        uneven = f"value is not a multiple of a given step ({step}) from ({least})"
        rows += [
            (step.nanos <= 0, "step", step, "must be greater than zero"),
            (least + step > total, "step", step, f"one step {least + step} {too_large}"),
        ]
        rows += [
            ((amount.nanos - least.nanos) % step.nanos != 0, "step", amount, uneven)
            for amount in (default, most)
            if amount is not None and step.nanos > 0
        ]
    return [
        FieldError.invalid(f"{path}.{field}", str(shown), detail)
        for wrong, field, shown, detail in rows
        if wrong
    ]
