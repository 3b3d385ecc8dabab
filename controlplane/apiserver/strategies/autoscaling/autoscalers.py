"""HorizontalPodAutoscaler (autoscaling/v2)."""

import copy
from typing import Any, ClassVar

from podling.controlplane.apiserver.strategies.autoscaling.metric_validation import (
    validate_metrics,
    validate_reference,
)
from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy, Defaults
from podling.controlplane.apiserver.strategies.validation import rules
from podling.controlplane.apiserver.strategies.validation.resource_validation import (
    validate_quantity,
)
from podling.controlplane.apiserver.strategies.validation.rules import (
    at_least,
    maybe_one_of,
    not_negative,
)
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import section
from podling.kube.objects.meta import Object

DEFAULT_METRICS = [
    {
        "type": "Resource",
        "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 80}},
    }
]
_ALL = {"type": "Percent", "value": 100, "periodSeconds": 15}
_FOUR = {"type": "Pods", "value": 4, "periodSeconds": 15}
_BEHAVIOR: dict[str, Object] = {
    "scaleUp": {
        "stabilizationWindowSeconds": 0, "selectPolicy": "Max", "policies": [_FOUR, _ALL],
    },
    "scaleDown": {"selectPolicy": "Max", "policies": [_ALL]},
}  # fmt: skip
MAX_PERIOD, MAX_WINDOW = 1800, 3600
"""The longest scaling policy period and stabilization window, in seconds."""


class HorizontalPodAutoscalerStrategy(DeclaredStrategy):
    new_status: ClassVar[Object] = {"desiredReplicas": 0}
    has_status = True
    has_generation = True
    defaults = Defaults({"spec.minReplicas": 1})
    rules = (not_negative("spec.minReplicas"),)
    status_rules = (not_negative("currentReplicas", "desiredReplicas"),)

    def default(self, obj: Object) -> None:
        super().default(obj)
        spec = obj["spec"]
        spec["metrics"] = spec.get("metrics") or copy.deepcopy(DEFAULT_METRICS)
        if spec.get("behavior") is None:
            return
        for direction, values in _BEHAVIOR.items():
            given = section(spec["behavior"], direction)
            for field, value in values.items():
                if given.get(field) is None:
                    given[field] = copy.deepcopy(value)

    def validate(self, obj: Object) -> list[FieldError]:
        spec, errors = obj.get("spec") or {}, super().validate(obj)
        most, least = spec.get("maxReplicas") or 0, spec.get("minReplicas")
        if most == 0:
            errors.append(FieldError.required("spec.maxReplicas", "must be set and greater than 0"))
        errors += at_least(1, "maxReplicas")(spec if most else {}, "spec")
        if least is not None and most < least:
            text = "must be greater than or equal to `minReplicas`"
            errors.append(FieldError.invalid("spec.maxReplicas", most, text))
        target = spec.get("scaleTargetRef") or {}
        # Of the core group this is the only kind that can be scaled.
        core = target.get("kind") == "ReplicationController"
        errors += validate_reference(target, "spec.scaleTargetRef", allow_core=core)
        metrics = spec.get("metrics") or ()
        errors += validate_metrics(metrics, "spec.metrics")
        if least == 0 and not {each.get("type") for each in metrics} & {"Object", "External"}:
            text = (
                "must specify at least one Object or External metric to support scaling to zero "
                "replicas"
            )
            errors.append(FieldError.forbidden("spec.metrics", text))
        for direction in _BEHAVIOR:
            given = (spec.get("behavior") or {}).get(direction)
            if given is not None:
                errors += _validate_scaling(given, f"spec.behavior.{direction}")
        return errors


def _validate_scaling(scaling: Object, path: str) -> list[FieldError]:
    errors = _in_range(scaling, "stabilizationWindowSeconds", MAX_WINDOW, path, least=0)
    errors += maybe_one_of("selectPolicy", "Disabled", "Max", "Min")(scaling, path)
    if not scaling.get("policies"):
        text = "must specify at least one Policy"
        errors.append(FieldError.required(f"{path}.policies", text))
    errors += rules.each("policies", _validate_policy)(scaling, path)
    if (tolerance := scaling.get("tolerance")) is not None:
        errors += validate_quantity(tolerance, f"{path}.tolerance")
    return errors


def _validate_policy(policy: Object, path: str) -> list[FieldError]:
    errors = []
    if policy.get("type") not in ("Percent", "Pods"):
        given = policy.get("type") or ""
        errors.append(FieldError.not_supported(f"{path}.type", given, ("Percent", "Pods")))
    errors += _in_range(policy, "value", None, path, least=1)
    return errors + _in_range(policy, "periodSeconds", MAX_PERIOD, path, least=1)


def _in_range(
    holder: Object, field: str, most: int | None, path: str, *, least: int
) -> list[FieldError]:
    value: Any = holder.get(field)
    if value is None and least == 0:
        return []
    text = "must be greater than zero" if least else "must be greater than or equal to zero"
    if (value or 0) < least:
        return [FieldError.invalid(f"{path}.{field}", value or 0, text)]
    if most is not None and value > most:
        text = f"must be less than or equal to {most}"
        return [FieldError.invalid(f"{path}.{field}", value, text)]
    return []
