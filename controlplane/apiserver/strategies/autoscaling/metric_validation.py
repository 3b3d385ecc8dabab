"""Validation of what a HorizontalPodAutoscaler scales, and of the metrics that it scales by.

Source: kube-apiserver's `validateMetrics`, texts included.
"""

from collections.abc import Iterable

from podling.controlplane.apiserver.strategies.validation.resource_validation import (
    container_resource,
    parsed,
)
from podling.controlplane.apiserver.strategies.validation.rules import matches, required
from podling.controlplane.apiserver.strategies.validation.value_rules import required_value
from podling.controlplane.apiserver.strategies.validation.values_validation import dns_label
from podling.kube.objects import names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

SOURCES = {
    "ContainerResource": "containerResource",
    "External": "external",
    "Object": "object",
    "Pods": "pods",
    "Resource": "resource",
}
"""Type of a metric -> the field that describes it."""
_CONTAINER = required_value("container", dns_label, detail="must specify a container")
_TARGETS = ("Utilization", "Value", "AverageValue")
_MISSING = {
    "object": ("averageValue", "must set either a target value or averageValue"),
    "external": ("averageValue", "must set either a target value for metric or a per-pod target"),
    "pods": ("averageValue", "must specify a positive target averageValue"),
    "resource": (
        "averageUtilization", "must set either a target raw value or a target utilization"
    ),
}  # fmt: skip
_MISSING["containerResource"] = _MISSING["resource"]
_EITHER = {
    "object": ("value", "averageValue"),
    "external": ("value", "averageValue"),
    "pods": ("averageValue",),
    "resource": ("averageUtilization", "averageValue"),
    "containerResource": ("averageUtilization", "averageValue"),
}
"""The target fields that each metric source allows; one of them is required."""
_NOT_BOTH = {
    "external": ("value", "may not set both a target value for metric and a per-pod target"),
    "resource": ("averageValue", "may not set both a target raw value and a target utilization"),
}
_NOT_BOTH["containerResource"] = _NOT_BOTH["resource"]


def validate_reference(target: Object, path: str, *, allow_core: bool) -> list[FieldError]:
    """Validate a CrossVersionObjectReference; `allow_core` permits a kind without an API group."""
    errors = []
    for field in ("kind", "name"):
        errors += required(field)(target, path)
        errors += matches(field, names.path_segment_errors)(target, path)
    version = target.get("apiVersion") or ""
    text = ""
    if version.count("/") > 1:
        text = f"unexpected GroupVersion string: {version}"
    elif not version.rpartition("/")[0] and not allow_core:
        text = "apiVersion must specify API group"
    return [*errors, FieldError.invalid(f"{path}.apiVersion", version, text)] if text else errors


def validate_metrics(metrics: Iterable[Object], path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    for index, metric in enumerate(metrics):
        errors += _validate_metric(metric, f"{path}[{index}]")
    return errors


def _validate_metric(metric: Object, path: str) -> list[FieldError]:
    given = [field for field in SOURCES.values() if metric.get(field) is not None]
    metric_type = metric.get("type") or ""
    if metric_type not in SOURCES:
        return [
            *required("type", "must specify a metric source type")(metric, path),
            FieldError.not_supported(f"{path}.type", metric_type, SOURCES),
        ]
    expected = SOURCES[metric_type]
    errors = []
    if expected not in given:
        text = "must populate information for the given metric source"
        errors.append(FieldError.required(f"{path}.{expected}", text))
    else:
        errors += _validate_source(expected, metric[expected], f"{path}.{expected}")
    text = "must populate the given metric source only"
    return errors + [
        FieldError.forbidden(f"{path}.{field}", text) for field in given if field != expected
    ]


def _validate_source(field: str, source: Object, path: str) -> list[FieldError]:
    errors = []
    if field == "object":
        described = source.get("describedObject") or {}
        errors += validate_reference(described, f"{path}.describedObject", allow_core=True)
    if field in ("resource", "containerResource"):
        errors += required("name", "must specify a resource name")(source, path)
    else:
        metric = source.get("metric") or {}
        errors += required("name", "must specify a metric name")(metric, f"{path}.metric")
        errors += matches("name", names.path_segment_errors)(metric, f"{path}.metric")
    if field == "containerResource":
        if name := source.get("name"):
            errors += container_resource(name, f"{path}.name")
        errors += _CONTAINER(source, path)
    return errors + _validate_target(field, source.get("target") or {}, f"{path}.target")


def _validate_target(field: str, target: Object, path: str) -> list[FieldError]:
    errors = required("type", "must specify a metric target type")(target, path)
    if target.get("type") not in _TARGETS:
        text = "must be either Utilization, Value, or AverageValue"
        errors.append(FieldError.invalid(f"{path}.type", target.get("type") or "", text))
    for amount in ("value", "averageValue"):
        if target.get(amount) is not None and parsed(target[amount]).nanos <= 0:
            errors.append(
                FieldError.invalid(f"{path}.{amount}", target[amount], "must be positive")
            )
    utilization = target.get("averageUtilization")
    if utilization is not None and utilization < 1:
        text = "must be greater than 0"
        errors.append(FieldError.invalid(f"{path}.averageUtilization", utilization, text))
    given = [each for each in _EITHER[field] if target.get(each) is not None]
    if not given:
        missing, text = _MISSING[field]
        errors.append(FieldError.required(f"{path}.{missing}", text))
    elif len(given) == 2 and field in _NOT_BOTH:
        surplus, text = _NOT_BOTH[field]
        errors.append(FieldError.forbidden(f"{path}.{surplus}", text))
    return errors
