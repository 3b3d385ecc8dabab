"""Defaults and validation of ResourceQuotas and LimitRanges."""

from collections.abc import Iterable, Iterator

from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy
from podling.controlplane.apiserver.strategies.validation import rules
from podling.controlplane.apiserver.strategies.validation.resource_validation import (
    NameRule,
    allows_overcommit,
    any_resource,
    container_resource,
    parsed,
    quota_resource,
    validate_amounts,
)
from podling.kube.objects import names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import items
from podling.kube.objects.meta import Object
from podling.kube.objects.quantity import NANO

BEST_EFFORT, NOT_BEST_EFFORT = "BestEffort", "NotBestEffort"
TERMINATING, NOT_TERMINATING = "Terminating", "NotTerminating"
PRIORITY_CLASS, CROSS_NAMESPACE = "PriorityClass", "CrossNamespacePodAffinity"
VOLUME_CLASS = "VolumeAttributesClass"
_BARE_SCOPES = (TERMINATING, NOT_TERMINATING, BEST_EFFORT, NOT_BEST_EFFORT, CROSS_NAMESPACE)
_SCOPES = (*_BARE_SCOPES, PRIORITY_CLASS, VOLUME_CLASS)
_CONFLICTS = ({BEST_EFFORT, NOT_BEST_EFFORT}, {TERMINATING, NOT_TERMINATING})
_COMPUTE = {"pods", "cpu", "memory"} | {
    f"{part}.{resource}" for part in ("requests", "limits") for resource in ("cpu", "memory")
}
_BARE_TEXT = (
    "must be 'Exists' when scope is any of ResourceQuotaScopeTerminating, "
    "ResourceQuotaScopeNotTerminating, ResourceQuotaScopeBestEffort, "
    "ResourceQuotaScopeNotBestEffort or ResourceQuotaScopeCrossNamespacePodAffinity"
)
LIMIT_TYPES = ("Pod", "Container", "PersistentVolumeClaim")


class ResourceQuotaStrategy(DeclaredStrategy):
    has_status = True

    def validate(self, obj: Object) -> list[FieldError]:
        spec, errors = obj.get("spec") or {}, super().validate(obj)
        errors += validate_amounts(spec.get("hard") or {}, "spec.hard", quota_resource)
        scopes, path = spec.get("scopes") or [], "spec.scopes"
        errors += [FieldError.invalid(path, scopes, text) for text in _scope_texts(scopes, spec)]
        if spec.get("scopeSelector") is not None:
            errors += _validate_selector(spec, "spec.scopeSelector.matchExpressions")
        return errors

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        path, errors = "spec.scopes", super().validate_update(new, old)
        scopes, before = rules.value_at(new, path) or [], rules.value_at(old, path) or []
        if set(scopes) != set(before):
            errors.append(FieldError.invalid(path, scopes, "field is immutable"))
        return errors

    def validate_status(self, new: Object, old: Object) -> list[FieldError]:
        status, errors = new.get("status") or {}, super().validate_status(new, old)
        for field in ("hard", "used"):
            errors += validate_amounts(status.get(field) or {}, f"status.{field}", quota_resource)
        return errors


def _scope_texts(scopes: Iterable[str], spec: Object) -> Iterator[str]:
    """Yield the errors in a quota's scopes, given the resources that it limits."""
    for scope in scopes:
        if scope not in _SCOPES:
            yield "unsupported scope"
        elif not all(_counts_in(scope, resource) for resource in spec.get("hard") or ()):
            yield "unsupported scope applied to resource"
    if any(pair <= set(scopes) for pair in _CONFLICTS):
        yield "conflicting scopes"


def _counts_in(scope: str, resource: str) -> bool:
    """Whether a scope applies to a resource."""
    if quota_resource(resource, "") or "/" in resource:
        return True
    if scope == BEST_EFFORT:
        return resource == "pods"
    if scope == VOLUME_CLASS:
        return resource in ("persistentvolumeclaims", "requests.storage")
    return resource in _COMPUTE


def _validate_selector(spec: Object, path: str) -> list[FieldError]:
    selector, errors = spec["scopeSelector"], []
    expressions = selector.get("matchExpressions") or ()
    for expression in expressions:
        scope, operator = expression.get("scopeName") or "", expression.get("operator") or ""
        values = expression.get("values") or []
        if scope not in _SCOPES:
            errors.append(FieldError.invalid(f"{path}.scopeName", scope, "unsupported scope"))
        if scope in _BARE_SCOPES and operator != "Exists":
            errors.append(FieldError.invalid(f"{path}.operator", operator, _BARE_TEXT))
        errors += _validate_values(operator, values, path)
    texts = _scope_texts([each.get("scopeName") for each in expressions], spec)
    return errors + [
        FieldError.invalid(path, selector, text) for text in texts if text != "unsupported scope"
    ]


def _validate_values(operator: str, values: list[str], path: str) -> list[FieldError]:
    if operator in ("In", "NotIn"):
        text = "must be at least one value when `operator` is 'In' or 'NotIn' for scope selector"
        return [] if values else [FieldError.required(f"{path}.values", text)]
    if operator in ("Exists", "DoesNotExist"):
        text = "must be no value when `operator` is 'Exist' or 'DoesNotExist' for scope selector"
        return [FieldError.invalid(f"{path}.values", values, text)] if values else []
    return [FieldError.invalid(f"{path}.operator", operator, "not a valid selector operator")]


class LimitRangeStrategy(DeclaredStrategy):
    allow_create_on_update = True

    def default(self, obj: Object) -> None:
        """For containers, default `default` to `max`, and `defaultRequest` to `default` or
        `min`.
        """
        for limit in items(obj.get("spec") or {}, "limits"):
            if limit.get("type") != "Container":
                continue
            default = {**(limit.get("max") or {}), **(limit.get("default") or {})}
            request = {**(limit.get("min") or {}), **default, **(limit.get("defaultRequest") or {})}
            limit.update({"default": default} if default else {})
            limit.update({"defaultRequest": request} if request else {})

    def validate(self, obj: Object) -> list[FieldError]:
        errors = super().validate(obj)
        limits = (obj.get("spec") or {}).get("limits") or ()
        types = [limit.get("type") or "" for limit in limits]
        first: dict[str, int] = {}
        for index, limit in enumerate(limits):
            path = f"spec.limits[{index}]"
            errors += _validate_limit(limit, types[index], path)
            if first.setdefault(types[index], index) < index:
                errors.append(FieldError.duplicate(f"{path}.type", types[index]))
        return errors


def _validate_limit(limit: Object, limit_type: str, path: str) -> list[FieldError]:
    texts = names.qualified_name_errors(limit_type)
    if not texts and "/" not in limit_type and limit_type not in LIMIT_TYPES:
        texts = ["must be a standard limit type or fully qualified"]
    errors = [FieldError.invalid(f"{path}.type", limit_type, text) for text in texts]
    rule: NameRule = container_resource if limit_type in ("Pod", "Container") else any_resource
    fields = ["max", "min", "default", "defaultRequest", "maxLimitRequestRatio"]
    if limit_type == "Pod":
        text = "may not be specified when `type` is 'Pod'"
        given = [field for field in ("default", "defaultRequest") if limit.get(field)]
        errors += [FieldError.forbidden(f"{path}.{field}", text) for field in given]
        fields = ["max", "min", "maxLimitRequestRatio"]
    amounts = {field: limit.get(field) or {} for field in fields}
    for field, values in amounts.items():
        for resource in values:
            errors += rule(resource, f"{path}.{field}[{resource}]")
    if limit_type == "PersistentVolumeClaim" and "storage" not in {
        *amounts["min"],
        *amounts["max"],
    }:
        text = "either minimum or maximum storage value is required, but neither was provided"
        errors.append(FieldError.required(f"{path}.limits", text))
    for resource in dict.fromkeys(name for values in amounts.values() for name in values):
        errors += _validate_order(
            resource,
            {field: each[resource] for field, each in amounts.items() if resource in each},
            path,
        )
    return errors


_ORDER = (
    ("min", "max", "min", "min value {} is greater than max value {}"),
    ("min", "defaultRequest", "defaultRequest",
     "min value {} is greater than default request value {}"),
    ("defaultRequest", "max", "defaultRequest",
     "default request value {} is greater than max value {}"),
    ("defaultRequest", "default", "defaultRequest",
     "default request value {} is greater than default limit value {}"),
    ("min", "default", "default", "min value {} is greater than default value {}"),
    ("default", "max", "default", "default value {} is greater than max value {}"),
)  # fmt: skip
"""Ordering rules: the smaller field, the greater field, the field to report, and the message."""


def _validate_order(resource: str, values: Object, path: str) -> list[FieldError]:
    """Check that the minimum, defaults and maximum of one resource are in order."""
    errors = []
    for less, more, field, text in _ORDER:
        if {less, more} <= values.keys() and parsed(values[less]) > parsed(values[more]):
            shown = values["defaultRequest" if field == "defaultRequest" else less]
            detail = text.format(values[less], values[more])
            errors.append(FieldError.invalid(f"{path}.{field}[{resource}]", shown, detail))
    if (ratio := values.get("maxLimitRequestRatio")) is not None:
        errors += _validate_ratio(ratio, values, f"{path}.maxLimitRequestRatio[{resource}]")
    default, request = values.get("default"), values.get("defaultRequest")
    both = default is not None and request is not None
    if both and not allows_overcommit(resource) and parsed(default) != parsed(request):
        text = f"default value {default} must equal to defaultRequest value {request} in {resource}"
        errors.append(FieldError.invalid(f"{path}.defaultRequest[{resource}]", request, text))
    return errors


def _validate_ratio(ratio: str, values: Object, path: str) -> list[FieldError]:
    if parsed(ratio).nanos < NANO:
        return [FieldError.invalid(path, ratio, f"ratio {ratio} is less than 1")]
    least, most = parsed(values.get("min", 0)), parsed(values.get("max", 0))
    if not least or "max" not in values or float(parsed(ratio)) <= float(most) / float(least):
        return []
    text = f"ratio {ratio} is greater than max/min = {float(most) / float(least):f}"
    return [FieldError.invalid(path, ratio, text)]
